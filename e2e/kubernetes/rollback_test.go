//go:build e2e

package kubernetes

import (
	"context"
	"os/exec"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/e2e/harness/prebuilt"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// releasedChart packages the chart of the last release, and returns its path.
func releasedChart(t *testing.T) string {
	t.Helper()
	const commit = prebuilt.LastRelease
	path := t.TempDir() + "/chart.tgz"
	git := exec.CommandContext(t.Context(), "git", "-C", "../..", "archive", "--output", path, commit+":kubernetes", "chart")
	if out, err := git.CombinedOutput(); err != nil {
		t.Fatalf("cannot export commit %s: %v\n%sIn a shallow clone, run git fetch --unshallow", commit, err, out)
	}
	return path
}

// The API server must accept the last release's chart in place of the current one. The operator's pods are kept from
// starting, because the release's image is not built.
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
	released := releasedChart(t)
	t.Cleanup(func() {
		install()
		errtest.Must(t, installChart(image))
	})
	// The leader needs its permissions to release the Lease.
	kubectl(t, "--namespace=redfleet delete deployment/redfleet --cascade=foreground")

	install(released, "../../kubernetes/chart")
	helm("rollback redfleet 1")
}
