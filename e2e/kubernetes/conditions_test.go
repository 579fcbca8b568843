//go:build e2e

package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// awaitCondition waits until a condition has this status, and its message contains text.
func (g *group) awaitCondition(name, status, text string) {
	g.t.Helper()
	g.await(func() error {
		if r := g.resource(); r.condition(name).Status != status || !strings.Contains(r.condition(name).Message, text) {
			return fmt.Errorf("want the condition %s to be %s with %q: %+v", name, status, text, r)
		}
		return nil
	})
}

func TestAvailableFollowsWrites(t *testing.T) {
	// With replicas, a master that cannot save would soon be replaced.
	g := newGroup(t)
	errtest.Must(t, g.apply(redis8+", members: 1, config: {maxmemory: 16mb, save: '3600 1', stop-writes-on-bgsave-error: yes}"))
	g.awaitSettled(1)
	ctx, master := t.Context(), g.master()
	g.clientNode = g.nodeOf(master)
	g.awaitService()
	client := g.connect(g.options("shop"))
	var figures []string
	awaitOutage := func(name, text string) {
		began := time.Now()
		g.awaitCondition("Available", "False", text)
		figures = append(figures, took(name, began, 5*time.Second))
	}
	awaitRefusal := func(code string) {
		g.await(func() error {
			if err := client.Set(ctx, "probe", 1, 0).Err(); !strings.Contains(fmt.Sprint(err), code) {
				return fmt.Errorf("want %s, got %w", code, err)
			}
			return nil
		})
		awaitOutage(strings.ToLower(code), code)
	}

	errtest.Must(t, g.connect(g.options(master)).SetRange(ctx, "large", 20<<20, "x").Err())
	awaitRefusal("OOM")
	errtest.Must(t, g.connect(g.options(master)).Del(ctx, "large").Err())
	g.awaitCondition("Available", "True", "")

	direct := g.connect(g.options(master))
	volume := cluster.VolumeDir(g.kubectl("get pvc/data-%s-0 --output=jsonpath={.spec.volumeName}", master))
	snapshot := volume + "/redfleet/redis-shop-6379/dump.rdb"
	errtest.Must(t, errors.Join(os.RemoveAll(snapshot), os.Mkdir(snapshot, 0o755)))
	errtest.Must(t, direct.Do(ctx, "BGSAVE", "SCHEDULE").Err())
	awaitRefusal("MISCONF")
	errtest.Must(t, os.Remove(snapshot))
	errtest.Must(t, direct.Do(ctx, "BGSAVE", "SCHEDULE").Err())
	g.awaitCondition("Available", "True", "")

	// Both replicas freeze, as on a lost node, so that no agent signs off.
	g = startGroup(t, redis8+", proxies: 3, durability: synchronous")
	master = g.master()
	g.clientNode = g.nodeOf(master)
	w := g.startWriter(workload{mayFail: true})
	var thaws []func()
	for _, member := range slices.DeleteFunc(g.members(), func(m string) bool { return m == master }) {
		thaws = append(thaws, g.freeze(member))
	}
	awaitOutage("waiting", "")
	for _, thaw := range thaws {
		thaw()
	}
	g.awaitCondition("Available", "True", "")
	w.finish("available", 0, figures...)
}

// freeze stops all processes of a member's container.
func (g *group) freeze(member string) (thaw func()) {
	g.t.Helper()
	id := g.kubectl("get pod/%s-0 --output=jsonpath={.status.containerStatuses[0].containerID}", member)
	node := g.nodeOf(member)
	signal := func(name string) {
		errtest.Must(g.t, cluster.Ctr(context.Background(), node, "tasks", "kill", "--all", "--signal="+name,
			strings.TrimPrefix(id, "containerd://")))
	}
	signal("SIGSTOP")
	return undo(g.t, func() { signal("SIGCONT") })
}

// TestMembersOnOneNode follows the guide's steps for moving a member.
func TestMembersOnOneNode(t *testing.T) {
	const spec = redis8 + ", soak: 1s, proxies: 3"
	uncordon := cordon(t, "n3")
	g := startGroup(t, spec)
	g.awaitCondition("Spread", "False", "would not survive")
	message := g.resource().condition("Spread").Message
	uncordon()
	w := g.startWriter(workload{})

	// A local volume ties one of the two members to its node.
	errtest.Must(t, g.apply(spec+", requireSeparateNodes: true"))
	g.awaitMessage("Progressing", "anti-affinity")
	pod := g.kubectl("get pods %s --field-selector=spec.nodeName= --output=jsonpath={.items[0].metadata.name}", memberPods)
	g.delete("pvc/data-%s pod/%[1]s", pod)
	g.awaitSettled(3)
	g.awaitCondition("Spread", "True", "")
	if node := g.nodeOf(strings.TrimSuffix(pod, "-0")); node != "n3" {
		t.Errorf("%s runs on %s, want n3", pod, node)
	}
	w.finish("same-node", time.Second, fmt.Sprintf("message=%q", message))
}

func TestMemberMovedFromLostNode(t *testing.T) {
	g := startGroup(t, redis8)
	w := g.startWriter(workload{mayFail: true, replicated: true})
	member := g.master()
	node := g.nodeOf(member)
	powerOff(t, node)
	cordon(t, node)
	g.kubectl("delete pvc/data-%s-0 --wait=false", member)
	g.kubectl("delete pods --field-selector=spec.nodeName=%s --force", node)
	g.awaitSettled(3)
	g.awaitCondition("Spread", "False", member)
	w.finish("node-gone", 0)
}
