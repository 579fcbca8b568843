//go:build e2e

package kubernetes

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// hangingSpec takes a memory limit. The kubelet would wait for an hour, before a restart as before a kill, so only the
// operator can replace a hung member in time.
const hangingSpec = redis8 + ", soak: 1s, resources: {limits: {memory: %s}}, podTemplate: {spec: {terminationGracePeriodSeconds: 3600}}"

const memoryLimits = "--output=jsonpath={.items[*].spec.containers[0].resources.limits.memory}"

// hang stops a member's first process, and with --all the others. Unlike freeze, it expects the container to disappear.
func (g *group) hang(member string, flags ...string) {
	g.t.Helper()
	id := g.kubectl("get pod/%s-0 --output=jsonpath={.status.containerStatuses[0].containerID}", member)
	node := g.nodeOf(member)
	signal := func(name string) error {
		return cluster.Ctr(context.Background(), node,
			slices.Concat([]string{"tasks", "kill"}, flags, []string{"--signal=" + name, strings.TrimPrefix(id, "containerd://")})...)
	}
	errtest.Must(g.t, signal("SIGSTOP"))
	g.t.Cleanup(func() { _ = signal("SIGCONT") })
}

func TestHungMembersAreReplaced(t *testing.T) {
	g := startGroup(t, fmt.Sprintf(hangingSpec, "256Mi"))
	w := g.startWriter(workload{})
	w.Stop()
	for _, member := range g.members() {
		g.hang(member, "--all")
	}

	began := time.Now()
	errtest.Must(t, g.apply(fmt.Sprintf(hangingSpec, "512Mi")))
	g.awaitOutput("512Mi 512Mi 512Mi", "get pods %s %s", memberPods, memoryLimits)
	replaced := took("replace", began, time.Minute)
	g.awaitSettled(3)
	g.awaitService()
	w.report("hung", 0, replaced)
}

// The master's server keeps serving, so the sentinels see no failure, and a rollout cannot begin without its agent.
func TestMasterWithHungAgentIsReplaced(t *testing.T) {
	g := startGroup(t, fmt.Sprintf(hangingSpec, "256Mi"))
	w := g.startWriter(workload{mayFail: true, replicated: true})
	master := g.master()
	const stopAgent = `for p in /proc/[0-9]*; do
		case $(cat $p/cmdline) in /redfleet/redfleetagent*) kill -STOP ${p#/proc/}; exit;; esac
	done; exit 1`
	_, err := cluster.Kubectl(t.Context(), "--namespace="+g.namespace, "exec", master+"-0", "--", "sh", "-c", stopAgent)
	errtest.Must(t, err)
	g.hang(master) // so that SIGTERM has no effect either

	began := time.Now()
	errtest.Must(t, g.apply(fmt.Sprintf(hangingSpec, "512Mi")))
	g.awaitOutput("512Mi", "get pods --field-selector=metadata.name=%s-0 %s", master, memoryLimits)
	replaced := took("replace", began, time.Minute)
	g.awaitSettled(3)
	w.finish("hung-agent", 0, replaced)
}
