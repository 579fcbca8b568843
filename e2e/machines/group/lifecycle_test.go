//go:build e2e

package group

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestThreeNodes checks a group's life cycle on three nodes that are also the Consul servers, as in
// many small fleets.
//
//suite:ci
func TestThreeNodes(t *testing.T)  { lifeCycle(t, 3) }
func TestSixNodes(t *testing.T)    { lifeCycle(t, 6) }
func TestTwelveNodes(t *testing.T) { lifeCycle(t, 12) }

func lifeCycle(t *testing.T, nodes int) {
	ctx := machinetest.Context(t, 6*time.Minute)
	f := machinetest.New(ctx, t, machinetest.Options{Nodes: nodes})
	figures := f.BringUp(ctx, t)
	f.WaitReplicated(ctx, t)
	w := f.StartWriter(ctx, t)
	w.WaitMore(t, 100)
	w.Stop().NoError(t)
	f.FailOver(ctx, t)
	checkReport(ctx, t, f)
	fmt.Printf("e2e nodes=%d install_to_serving_s=%.2f apply_to_serving_s=%.2f\n", nodes,
		figures.InstallToServing.Seconds(), figures.ApplyToServing.Seconds())
}

// checkReport checks that a bug report has the journal of the daemons and the log of the server, but not the password.
func checkReport(ctx context.Context, t *testing.T, f *machinetest.Fleet) {
	n := f.Master(ctx, t)
	t.Log(f.MustRedfleet(ctx, t, n, "report", "/root/report.tar.gz"))
	report, err := n.Run(ctx, "tar", "-xzOf", "/root/report.tar.gz")
	errtest.Must(t, err)
	for _, want := range []string{"logs/journal/redfleet-agent.service.log", "Started redfleet-agent.service", "Ready to accept connections"} {
		if !strings.Contains(report.Stdout, want) {
			t.Errorf("the report lacks %q:\n%s", want, report.Stdout)
		}
	}
	if strings.Contains(report.Stdout, f.Password(ctx, t)) {
		t.Error("the report contains the password")
	}
}
