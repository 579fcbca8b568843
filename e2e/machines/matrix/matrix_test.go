//go:build e2e

package matrix

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
)

// row is one engine on one Debian.
type row struct {
	engine, version string // version is a prefix
	suite           string
	engines         machine.Engines
	from            string // package source, for the table
}

func (r row) String() string { return r.engine + " of " + r.from + " on " + r.suite }

// rows returns the supported combinations (hazard E1). Versions in sid change, so the printed table
// records them.
func rows() []row {
	return []row{
		{"redis", "7.0.", "bullseye", machine.BookwormRedis, "bookworm, with its C library"},
		{"redis", "7.0.", "bookworm", machine.SuiteEngines, "bookworm"},
		{"valkey", "8.0.", "bookworm", machine.BackportsValkey, "bookworm-backports"},
		{"redis", "8.0.", "trixie", machine.SuiteEngines, "trixie"},
		{"valkey", "8.1.", "trixie", machine.SuiteEngines, "trixie"},
		{"redis", "8.", "trixie", machine.SidRedis, "sid, with its C library"},
		{"valkey", "9.", "trixie", machine.SidValkey, "sid"},
	}
}

// TestMatrix checks bring-up, failover and rejoin for each row, and prints a table of timings.
func TestMatrix(t *testing.T) {
	header := []string{"| engine | from | nodes on | install to serving | apply to serving | no write for | power on to whole |",
		"|---|---|---|---|---|---|---|"}
	var table []string
	for _, r := range rows() {
		t.Run(r.String(), func(t *testing.T) {
			ctx := machinetest.Context(t, 6*time.Minute)
			f := machinetest.New(ctx, t, machinetest.Options{Suite: r.suite, Engines: r.engines, Engine: r.engine})
			up := f.BringUp(ctx, t)
			version := runsEngine(ctx, t, f, r)
			over := f.FailOver(ctx, t)
			runsEngine(ctx, t, f, r)
			table = append(table, fmt.Sprintf("| %s %s | %s | %s | %.1f s | %.1f s | %.1f s | %.1f s |", r.engine, version, r.from, r.suite,
				up.InstallToServing.Seconds(), up.ApplyToServing.Seconds(), over.Gap.Seconds(), over.Rejoin.Seconds()))
		})
	}
	t.Run("redis 6.0 of bullseye is refused", func(t *testing.T) {
		testTooOld(t)
		table = append(table, "| redis 6.0.16 | bullseye | bookworm | refused: below 6.2 | | | |")
	})
	if len(table) > 0 {
		fmt.Println(strings.Join(append(header, table...), "\n"))
	}
}

// runsEngine checks that INFO and the running binaries match the row's engine, and returns its
// version.
func runsEngine(ctx context.Context, t *testing.T, f *machinetest.Fleet, r row) string {
	t.Helper()
	var last string
	for _, n := range f.Nodes {
		engine, version := f.Engine(ctx, t, n)
		if engine != r.engine || !strings.HasPrefix(version, r.version) {
			t.Errorf("%s serves with %s %s, want %s %s…", n.Name, engine, version, r.engine, r.version)
		}
		for _, unit := range []string{machinetest.RedisUnit(), machinetest.SentinelUnit()} {
			pid := machinetest.Unit(ctx, t, n, unit).PID
			program := strings.TrimSpace(machinetest.Run(ctx, t, n, "readlink", fmt.Sprintf("/proc/%d/exe", pid)))
			if !strings.HasPrefix(program, "/usr/bin/"+r.engine+"-") {
				t.Errorf("%s of %s runs %s, want one of %s's programs", unit, n.Name, program, r.engine)
			}
		}
		last = version
	}
	return last
}

// testTooOld checks that an engine older than 6.2 is refused with a reason and never started.
func testTooOld(t *testing.T) {
	ctx := machinetest.Context(t, 4*time.Minute)
	f := machinetest.New(ctx, t, machinetest.Options{Nodes: 1, Suite: "bookworm", Engines: machine.BullseyeRedis})
	f.Install(ctx, t)
	f.CopyKey(ctx, t, f.Nodes...)
	for _, n := range f.Nodes {
		r, err := f.TryJoin(ctx, n)
		const reason = "6.2 or later is required: older versions lack sentinel-pass"
		if err != nil || r.Code == 0 || !strings.Contains(r.Stdout+r.Stderr, reason) || !strings.Contains(r.Stdout+r.Stderr, "6.0.16") {
			t.Errorf("join on %s is not refused with %q: %+v, %v", n.Name, reason, r, err)
		}
		if unit := machinetest.Unit(ctx, t, n, machinetest.RedisUnit()); unit.PID != 0 {
			t.Errorf("%s runs on %s", unit.Unit, n.Name)
		}
	}
}
