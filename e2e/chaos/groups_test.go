//go:build e2e

package chaos

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/redfleet/redfleet/e2e/machine"
	"github.com/redfleet/redfleet/e2e/machinetest"
)

const (
	// downAfter is short, so that a run holds many faults; the usual one is 5 s. Below
	// 3 s there are no failovers on evidence and no planned ones.
	downAfter = 3 * time.Second
	// failoverTimeout bounds how long a sentinel goes on with a failover (hazard S22).
	failoverTimeout = 10 * time.Second
	// maxLag is L of the groups that bound their losses.
	maxLag = 3 * time.Second
)

// group is one of the fleet's groups, or a shard of its cluster.
type group struct {
	name           string // a group's is also its durability
	port, sentinel int
	// A shard has a number, the ports of its seats by node, and a hash tag.
	shard int
	seats map[string]int
	tag   string
}

// groups are one for each durability, on all machines.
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

// inSpec is the name that the spec knows it by.
func (g group) inSpec() string {
	if g.shard > 0 {
		return machinetest.GroupName
	}
	return g.name
}

// portOn is 0 on a machine where it has no server.
func (g group) portOn(n *machine.Node) int { return cmp.Or(g.port, g.seats[n.Name]) }

// on is its server on a machine.
func (g group) on(n *machine.Node) place {
	id := fmt.Sprintf("%s-%d", g.inSpec(), g.portOn(n))
	return place{node: n, unit: "redfleet-redis@" + id + ".service", folder: dataDir + "/redis-" + id}
}

func (g group) sentinelUnit() string {
	return fmt.Sprintf("redfleet-sentinel@%s-%d.service", g.name, g.sentinel)
}

func (g group) sentinelFolder() string {
	return fmt.Sprintf("%s/sentinel-%s-%d", dataDir, g.name, g.sentinel)
}

// dataDir has all that redfleet keeps on a machine. Here it is a small disk of its
// own, which can be filled and can break.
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
	}
	return b.String()
}
