//go:build e2e

package kubernetes

import (
	"context"
	"os/exec"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// releasedChart packages the chart of a commit, and returns its path.
func releasedChart(t *testing.T, commit string) string {
	t.Helper()
	path := t.TempDir() + "/chart.tgz"
	git := exec.CommandContext(t.Context(), "git", "-C", "../..", "archive", "--output", path, commit+":kubernetes", "chart")
	if out, err := git.CombinedOutput(); err != nil {
		t.Fatalf("cannot export commit %s: %v\n%sIn a shallow clone, run git fetch --unshallow", commit, err, out)
	}
	return path
}

// Helm 4 applies on the server, and removes only fields that the chart has set. The API server must accept each old
// chart in place of the current one. The operator's pods are kept from starting, because the old images are not built.
func TestChartRollback(t *testing.T) {
	helm := func(command string) {
		t.Helper()
		_, err := cluster.Helm(context.Background(), strings.Fields(command+" --namespace=redfleet")...)
		errtest.Must(t, err)
	}
	install := func(charts ...string) {
		t.Helper()
		helm("uninstall redfleet")
		for _, chart := range charts {
			helm("upgrade --install redfleet " + chart + " --skip-crds --set=nodeSelector.absent=label,image=" + image)
		}
	}
	expect := func(strategy string) {
		t.Helper()
		if got := kubectl(t, "--namespace=redfleet get deployment/redfleet --output=jsonpath={.spec.strategy.type}"); got != strategy {
			t.Errorf("the strategy is %s, want %s", got, strategy)
		}
	}
	const current = "../../kubernetes/chart"
	chart030, chart040 := releasedChart(t, "a07ad70f"), releasedChart(t, "202a2934")
	chart050 := releasedChart(t, "95632d2c")
	t.Cleanup(func() {
		install()
		errtest.Must(t, installChart(image))
	})
	// The leader needs its permissions to release the Lease.
	kubectl(t, "--namespace=redfleet delete deployment/redfleet --cascade=foreground")

	for _, history := range [][]string{{chart030, current}, {chart030, chart040, chart050, current}} {
		install(history...)
		helm("rollback redfleet 1")
		expect("Recreate")
	}
	install(chart040, current, chart030, current)
	helm("rollback redfleet 1")
	expect("RollingUpdate")

	// The chart of 0.4.0 needs the changelog's command first.
	install(chart030, chart040)
	kubectl(t, "--namespace=redfleet delete deployment redfleet")
	helm("rollback redfleet 1")
	expect("Recreate")
	helm("upgrade redfleet " + current)
	expect("RollingUpdate")
}
