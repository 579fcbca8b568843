//go:build e2e

package kubernetes

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/e2e/harness/prebuilt"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// loadImageWithReleasedAgent loads an image with the current operator and the last release's redfleet, and returns its name.
func loadImageWithReleasedAgent(t *testing.T) string {
	t.Helper()
	name, dir := "localhost/redfleet:released-agent", filepath.Join(t.TempDir(), runtime.GOARCH)
	operator, err := filepath.Abs("../../bin/image/" + runtime.GOARCH + "/redfleet-operator")
	errtest.Must(t, errors.Join(err, os.Mkdir(dir, 0o700), os.Symlink(operator, dir+"/redfleet-operator"),
		os.Symlink(prebuilt.Release(t), dir+"/redfleet")))
	pack := exec.CommandContext(t.Context(), "go", "-C", "../../.ci/tools", "run", "./image",
		"-name", name, "-o", dir+".tar", dir)
	if out, err := pack.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	errtest.Must(t, cluster.Load(t.Context(), dir+".tar"))
	return name
}

// The members of the last release outlast an operator upgrade, and can do all that they could before. A spec that they
// do not support must not block their restart.
func TestOldAgentsAreRestarted(t *testing.T) {
	upgrade := undo(t, func() { errtest.Must(t, installChart(image)) })
	g, old := newGroup(t), loadImageWithReleasedAgent(t)
	errtest.Must(t, installChart(old))
	// A terminating operator still leads for a few seconds, and would create members with the current agent.
	g.awaitOutput(old+" "+old, "--namespace=redfleet get pods --output=jsonpath={.items[*].spec.containers[0].image}")
	const base = redis8 + ", soak: 1s, requireSeparateNodes: true, durability: fast"
	errtest.Must(t, g.apply(base))
	g.awaitSettled(3)
	members, home := g.kubectl(memberUIDs), otherMember(g.master())
	upgrade()
	zones := fmt.Sprintf("%s, preferredMaster: {zone: %s, returnAfter: %s}", base, zoneOf(g.nodeOf(home)), returnAfter)
	errtest.Must(t, g.apply(zones))
	g.awaitMaster(home)
	g.awaitSettled(3)
	if checks, err := g.plugin("shop verify --wait"); err != nil {
		t.Errorf("the release's verify fails: %v\n%s", err, checks)
	}
	if now := g.kubectl(memberUIDs); now != members {
		t.Errorf("the members' pods changed from %s to %s", members, now)
	}

	errtest.Must(t, g.apply(base+", onIsolation: continue"))
	g.awaitMessage("Progressing", "kubectl annotate")
	t.Log(g.resource().condition("Progressing").Message)
	w := g.startWriter(workload{mayFail: true}) // the proxies are replaced
	g.kubectl("annotate redisgroup/shop redfleet.io/restartedAt=now")
	g.awaitSettled(3)
	w.finishSwitchover("old-agents")
	if spec, err := g.plugin("shop spec show"); !strings.Contains(spec, "on_isolation") {
		t.Errorf("the setting was not applied: %v\n%s", err, spec)
	}
}
