//go:build e2e

package group

import (
	"fmt"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machinetest"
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
	fmt.Printf("e2e nodes=%d install_to_serving_s=%.2f apply_to_serving_s=%.2f\n", nodes,
		figures.InstallToServing.Seconds(), figures.ApplyToServing.Seconds())
}
