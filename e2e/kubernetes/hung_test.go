//go:build e2e

package kubernetes

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// A higher memory limit replaces members that hang. The kubelet would wait for an hour here, before a restart as before
// a kill, so only the operator can replace them in time.
func TestHungMembersAreReplaced(t *testing.T) {
	const spec = redis8 + ", soak: 1s, resources: {limits: {memory: %s}}, podTemplate: {spec: {terminationGracePeriodSeconds: 3600}}"
	g := startGroup(t, fmt.Sprintf(spec, "256Mi"))
	w := g.startWriter(workload{})
	w.Stop()
	for _, member := range g.members() { // unlike freeze, this expects the containers to disappear
		id := g.kubectl("get pod/%s-0 --output=jsonpath={.status.containerStatuses[0].containerID}", member)
		node := g.nodeOf(member)
		signal := func(name string) error {
			return cluster.Ctr(context.Background(), node, "tasks", "kill", "--all", "--signal="+name,
				strings.TrimPrefix(id, "containerd://"))
		}
		errtest.Must(t, signal("SIGSTOP"))
		t.Cleanup(func() { _ = signal("SIGCONT") })
	}

	began := time.Now()
	errtest.Must(t, g.apply(fmt.Sprintf(spec, "512Mi")))
	g.awaitOutput("512Mi 512Mi 512Mi", "get pods %s --output=jsonpath={.items[*].spec.containers[0].resources.limits.memory}", memberPods)
	replaced := took("replace", began, time.Minute)
	g.awaitSettled(3)
	g.awaitService()
	w.report("hung", 0, replaced)
}
