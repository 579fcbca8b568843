//go:build e2e

package kubernetes

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// breakingKubectl loses the stream of a redfleet command once the command has printed $AFTER, and exits with 0, as
// kubectl does when a kubelet restarts. With $DOWN, every later exec fails.
const breakingKubectl = `#!/bin/bash
PATH=${PATH#*:}
if [[ $DOWN && -e broke && $1 = exec ]]; then exit 1; fi
if [[ $* != *"/redfleet/redfleet "* ]]; then exec kubectl "$@"; fi
: >stream
kubectl "$@" <&0 >stream 2>&1 &
until grep -q "$AFTER" stream; do sleep 0.05; done
kill -KILL $!; cat stream; : >broke
`

func TestPluginWithBrokenStream(t *testing.T) {
	g := newGroup(t)
	errtest.Must(t, g.apply(backedUp+g.bucket()+"}, members: 2"))
	s := g.newShell()
	errtest.Must(t, os.Mkdir(filepath.Join(s.dir, "breaking"), 0o755))
	errtest.Must(t, os.WriteFile(filepath.Join(s.dir, "breaking", "kubectl"), []byte(breakingKubectl), 0o755))
	const plugin = `rm -f broke; PATH=$PWD/breaking:$PATH kubectl-redfleet shop `
	g.awaitReady()
	g.kubectl("wait --for=create cronjob/shop-backup")
	client := g.connect(g.options("shop"))
	errtest.Must(t, client.Set(t.Context(), "cart:1", "a", 0).Err())
	s.run(0, "kubectl redfleet shop backup")
	errtest.Must(t, client.Del(t.Context(), "cart:1").Err())

	s.run(1, "export AFTER=PONG; "+plugin+"cli -- -r 20 -i 1 PING", "lost the connection", "may still be running")

	s.run(0, "export AFTER=.; "+plugin+"restore --match 'cart:*'", "lost the connection", "exited with code 0")
	if got := client.Get(t.Context(), "cart:1").Val(); got != "a" {
		t.Errorf("after the restore, the key is %q", got)
	}
	errtest.Must(t, client.Set(t.Context(), "cart:2", "b", 0).Err()) // a restore prompts only if it would lose data
	// The Job ends by itself, and its pod keeps the exit code. The command has read the end of its input at the prompt.
	s.run(2, "export DOWN=1 AFTER='Type the group name'; "+plugin+"restore", "exited with code 2")
	g.await(func() error { return noOutput(g.kubectl("get jobs --output=name")) })
}
