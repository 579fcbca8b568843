//go:build e2e

package kubernetes

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/kube"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// timeout limits every wait. It is far above the goals, so that a slow host does not fail a test.
const timeout = 3 * time.Minute

// image is the name under which .ci/test/kubernetes builds redfleet's image.
const image = "localhost/redfleet:test"

// cluster is set once, by TestMain.
var cluster *kube.Cluster

func TestMain(m *testing.M) {
	os.Exit(kube.Main(func(c *kube.Cluster) error {
		cluster = c
		if err := installOperator(); err != nil {
			return err
		}
		if code := m.Run(); code != 0 {
			return fmt.Errorf("the tests ended with exit code %d", code)
		}
		return nil
	}))
}

func installOperator() error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if err := cluster.Load(ctx, "../../dist/redfleet-image.tar"); err != nil {
		return fmt.Errorf("loading the image that .ci/test/kubernetes builds: %w", err)
	}
	// A cluster that was kept running may have an operator with an older image.
	if _, err := cluster.Kubectl(ctx, "--namespace=redfleet", "delete", "pods", "--all"); err != nil {
		return err
	}
	return installChart(image)
}

func installChart(image string, flags ...string) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	_, err := cluster.Helm(ctx, append([]string{"upgrade", "--install", "redfleet", "../../kubernetes/chart", "--namespace=redfleet",
		"--create-namespace", "--set=image=" + image, "--wait", "--timeout=2m"}, flags...)...)
	if err != nil {
		return fmt.Errorf("%w\n%s", err, describe("redfleet"))
	}
	return nil
}

// kubectl runs a command line without quotes, and fails the test on an error. It also works in a cleanup.
func kubectl(t *testing.T, format string, args ...any) string {
	t.Helper()
	out, err := tryKubectl(format, args...)
	errtest.Must(t, err)
	return out
}

func tryKubectl(format string, args ...any) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return cluster.Kubectl(ctx, strings.Fields(fmt.Sprintf(format, args...))...)
}

// describe returns a namespace's pods, events and recent logs.
func describe(namespace string) string {
	var text strings.Builder
	show := func(command string) {
		out, err := tryKubectl("--request-timeout=10s --namespace=%s %s", namespace, command)
		if err != nil {
			out += err.Error()
		}
		fmt.Fprintf(&text, "== kubectl --namespace=%s %s\n%s\n", namespace, command, out)
	}
	show("get redisgroups --output=jsonpath={.items[*].status}")
	show("get pods --output=wide")
	show("events")
	pods, _ := tryKubectl("--namespace=%s get pods --output=name", namespace) // an error is shown above
	for pod := range strings.FieldsSeq(pods) {
		show("logs --tail=100 " + pod)
	}
	return text.String()
}

// undo returns a function that calls restore once. It is also called when the test ends.
func undo(t *testing.T, restore func()) func() {
	done := false
	once := func() {
		if !done {
			done = true
			restore()
		}
	}
	t.Cleanup(once)
	return once
}

func stopOperator(t *testing.T) (start func()) {
	t.Helper()
	replicas := kubectl(t, "--namespace=redfleet get deployment/redfleet --output=jsonpath={.spec.replicas}")
	start = undo(t, func() {
		kubectl(t, "--namespace=redfleet scale deployment/redfleet --replicas=%s", replicas)
		kubectl(t, "--namespace=redfleet rollout status deployment/redfleet")
	})
	kubectl(t, "--namespace=redfleet scale deployment/redfleet --replicas=0")
	kubectl(t, "--namespace=redfleet wait --for=delete pods --all --timeout=%s", timeout)
	return start
}

func powerOff(t *testing.T, node string) (boot func()) {
	t.Helper()
	errtest.Must(t, cluster.PowerOff(t.Context(), node))
	return undo(t, func() { errtest.Must(t, cluster.Boot(context.Background(), node)) })
}

func cordon(t *testing.T, node string) (uncordon func()) {
	t.Helper()
	kubectl(t, "cordon %s", node)
	return undo(t, func() { kubectl(t, "uncordon %s", node) })
}

// otherNode returns a node other than the given one, for a client that has to outlive it.
func otherNode(node string) string {
	nodes := kube.Nodes()
	if node == nodes[0] {
		return nodes[1]
	}
	return nodes[0]
}

// took formats the time since began, and its goal.
func took(name string, began time.Time, goal time.Duration) string {
	return fmt.Sprintf("%s_ms=%d %s_goal_ms=%d", name, time.Since(began).Milliseconds(), name, goal.Milliseconds())
}
