//go:build e2e

package kubernetes

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/e2e/harness/prebuilt"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// loadImageWithAgentOf loads an image with the current operator and a commit's redfleet, and returns its name.
func loadImageWithAgentOf(t *testing.T, commit string) string {
	t.Helper()
	name, dir := "localhost/redfleet:agent-"+commit, filepath.Join(t.TempDir(), runtime.GOARCH)
	operator, err := filepath.Abs("../../bin/image/" + runtime.GOARCH + "/redfleet-operator")
	errtest.Must(t, errors.Join(err, os.Mkdir(dir, 0o700), os.Symlink(operator, dir+"/redfleet-operator"),
		os.Symlink(prebuilt.Release(t, commit), dir+"/redfleet")))
	pack := exec.CommandContext(t.Context(), "go", "-C", "../../.ci/tools", "run", "./image",
		"-name", name, "-o", dir+".tar", dir)
	if out, err := pack.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	errtest.Must(t, cluster.Load(t.Context(), dir+".tar"))
	return name
}

// The agents of 0.3.0 outlast an operator upgrade. A spec that they do not support must not block their restart.
func TestOldAgentsAreRestarted(t *testing.T) {
	upgrade := undo(t, func() { errtest.Must(t, installChart(image)) })
	g, old := newGroup(t), loadImageWithAgentOf(t, "a07ad70f")
	errtest.Must(t, installChart(old))
	// A terminating operator still leads for a few seconds, and would create members with the current agent.
	g.awaitOutput(old+" "+old, "--namespace=redfleet get pods --output=jsonpath={.items[*].spec.containers[0].image}")
	errtest.Must(t, g.apply(redis8+", soak: 1s"))
	g.awaitSettled(3)
	upgrade()
	errtest.Must(t, g.apply(redis8+", soak: 1s, durability: synchronous"))
	g.awaitMessage("Progressing", "kubectl annotate")
	t.Log(g.resource().condition("Progressing").Message)
	w := g.startWriter(workload{mayFail: true}) // the proxies are replaced
	g.kubectl("annotate redisgroup/shop redfleet.io/restartedAt=now")
	g.awaitSettled(3)
	w.finishSwitchover("old-agents")
	if checks, err := g.plugin("shop verify"); !strings.Contains(checks, "in-sync") {
		t.Errorf("the group is not synchronous: %v\n%s", err, checks)
	}
}
