//go:build e2e

package chaos

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
)

const (
	// downAfter is below the default of 5 s so that more faults fit in a run. Evidence-based
	// failovers and switchovers need at least 3 s.
	downAfter = 3 * time.Second
	// failoverTimeout limits how long a sentinel pursues a failover (hazard S22).
	failoverTimeout = 10 * time.Second
	// maxLag is the max_lag of the groups with bounded loss.
	maxLag = 3 * time.Second
)

// group is one of the fleet's groups, or a shard of its cluster.
type group struct {
	name           string // for a group, also its durability level
	port, sentinel int
	// Shards only: the number, the ports by node, and a hash tag.
	shard int
	ports map[string]int
	tag   string
}

// groups returns one group per durability level.
func groups() []group {
	return []group{{name: "fast", port: 6379, sentinel: 26379}, {name: "bounded", port: 6380, sentinel: 26380}, {name: "acknowledged", port: 6381, sentinel: 26381}}
}

func (g group) bounds() bool { return g.durability() != "fast" }

func (g group) durability() string {
	if g.shard > 0 {
		return "fast"
	}
	return g.name
}

// inSpec returns the group's name in the spec.
func (g group) inSpec() string {
	if g.shard > 0 {
		return machinetest.GroupName
	}
	return g.name
}

// portOn returns the port of the group's server on n, or 0 if there is none.
func (g group) portOn(n *machine.Node) int { return cmp.Or(g.port, g.ports[n.Name]) }

// on returns the group's server on n.
func (g group) on(n *machine.Node) unitRef {
	id := fmt.Sprintf("%s-%d", g.inSpec(), g.portOn(n))
	return unitRef{node: n, unit: "redfleet-redis@" + id + ".service", dir: dataDir + "/redis-" + id}
}

func (g group) sentinelUnit() string {
	return fmt.Sprintf("redfleet-sentinel@%s-%d.service", g.name, g.sentinel)
}

func (g group) sentinelDir() string {
	return fmt.Sprintf("%s/sentinel-%s-%d", dataDir, g.name, g.sentinel)
}

// dataDir holds a node's redfleet data. It is a small separate disk so that tests can fill or break
// it.
const (
	dataDir     = "/var/lib/redfleet"
	dataDirSize = 192 << 20
)

func spec() string {
	var b strings.Builder
	b.WriteString("[fleet]\nname = \"e2e\"\n")
	for _, g := range groups() {
		fmt.Fprintf(&b, "\n[[group]]\nname = %q\ntopology = \"sentinel\"\nnodes = [\"n1\", \"n2\", \"n3\"]\nport = %d\n", g.name, g.port)
		fmt.Fprintf(&b, "durability = %q\n", g.name)
		if g.bounds() {
			fmt.Fprintf(&b, "max_lag = \"%s\"\n", maxLag)
		}
		fmt.Fprintf(&b, "[group.sentinel]\nnodes = [\"n1\", \"n2\", \"n3\"]\nport = %d\ndown_after = \"%s\"\nfailover_timeout = \"%s\"\n",
			g.sentinel, downAfter, failoverTimeout)
		if lostAfter := os.Getenv("LOST_AFTER"); lostAfter != "" {
			fmt.Fprintf(&b, "lost_after = %q\n", lostAfter)
		}
	}
	return b.String()
}
