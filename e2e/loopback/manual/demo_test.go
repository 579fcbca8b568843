//go:build long

package manual

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestDemoLong runs the quickstart's demo, whose fault must be one in which a fast group loses writes.
//
//suite:ci
func TestDemoLong(t *testing.T) {
	t.Parallel()
	network, temp := new(fleettest.Nets).Take(t), t.TempDir()
	s := newCheckout(t, network)
	fleettest.Output(t, "go", "-C", root, "build", "-o", filepath.Join(s.dir, "bin", "demo"), "./e2e/demo")
	s.open("getting-started/quickstart.md", "See what a crash loses")
	s.substitute("make demo", "TMPDIR="+temp+" make --assume-old=deps --assume-old=build --assume-old=bin/demo demo FLAGS='--net "+
		strings.TrimSuffix(network, ".")+"'")
	output := s.runRest()
	counts := regexp.MustCompile(`fast \d+ writes acknowledged, \d+|default \d+|fast_lost=\d+`)
	errtest.Must(t, s.section.compare(output, counts))
	if strings.Contains(output, "fast_lost=0") {
		t.Error("the fast group lost nothing, so the demo shows no difference")
	}
	if left, err := os.ReadDir(temp); err != nil || len(left) > 0 {
		t.Errorf("the demo left %v (%v)", left, err)
	}
}

// TestDrillInALabLong checks that a drill needs no second command in a lab, wherever the master is.
func TestDrillInALabLong(t *testing.T) {
	t.Parallel()
	s := newLab(t, "")
	s.run("redfleet failover main --to n2 --yes && redfleet verify --wait")
	mustContain(t, s.run("redfleet drill kill main --yes 2>&1"), "baseline\nkilled redis-main-6379 on n2")
	mustContain(t, s.run("! redfleet drill isolate main --yes 2>&1"), "none can be isolated")
}
