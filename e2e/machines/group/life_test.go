//go:build e2e

package group

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machinetest"
)

// TestThreeNodes checks a group's life cycle on three nodes that are also the Consul servers, as in
// many small fleets.
//
//suite:ci
func TestThreeNodes(t *testing.T)  { life(t, 3) }
func TestSixNodes(t *testing.T)    { life(t, 6) }
func TestTwelveNodes(t *testing.T) { life(t, 12) }

// TestTrixie checks the life cycle with the newer systemd and Redis of Debian 13.
func TestTrixie(t *testing.T) { live(t, machinetest.Options{Suite: "trixie"}) }

func life(t *testing.T, nodes int) {
	figures := live(t, machinetest.Options{Nodes: nodes})
	fmt.Printf("e2e nodes=%d install_to_serving_s=%.2f apply_to_serving_s=%.2f\n", nodes,
		figures.InstallToServing.Seconds(), figures.ApplyToServing.Seconds())
}

func live(t *testing.T, o machinetest.Options) (figures machinetest.Figures) {
	ctx := machinetest.Context(t, 6*time.Minute)
	f := machinetest.New(ctx, t, o)
	cases := []struct {
		name string
		test func(context.Context, *testing.T, *machinetest.Fleet)
	}{
		{"from dpkg to verified", func(ctx context.Context, t *testing.T, f *machinetest.Fleet) { figures = bringUp(ctx, t, f) }},
		{"the master's machine loses power, and comes back",
			func(ctx context.Context, t *testing.T, f *machinetest.Fleet) { f.FailOver(ctx, t) }},
	}
	for _, c := range cases {
		if !t.Run(c.name, func(t *testing.T) { c.test(ctx, t, f) }) {
			t.FailNow() // later cases depend on this one
		}
	}
	return figures
}

func bringUp(ctx context.Context, t *testing.T, f *machinetest.Fleet) machinetest.Figures {
	figures := f.BringUp(ctx, t)
	f.Whole(ctx, t)
	w := f.StartWriter(ctx, t)
	w.WaitMore(t, 100)
	w.Stop().NoError(t)
	return figures
}
