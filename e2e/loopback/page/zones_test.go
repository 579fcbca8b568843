//go:build long

package page

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/api"
	"github.com/redfleet/redfleet/e2e/loopback/page/pagetest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestZonesLong checks that the UI shows zones, and each state of a master that is away from its preferred zone.
func TestZonesLong(t *testing.T) {
	t.Parallel()
	group := func(p *fleet.Preference) map[string]*api.Group {
		g := modelGroup("main", fleet.GroupServing, "n2", "n1", "n3")
		g.Preference = p
		g.Proxies = []fleet.ProxyStatus{{Name: "p1", State: "leads", OK: true, Zone: "eu-central-1a"}}
		return map[string]*api.Group{"main": g}
	}
	nodes := map[string]*api.Node{}
	for node, zone := range map[string]string{"n1": "eu-central-1a", "n2": "eu-central-1b", "n3": ""} {
		nodes[node] = modelNode(node, "main", "")
		nodes[node].Zone = zone
	}
	m := newModel(t, api.Snapshot{Whole: true, Fleet: api.Fleet{Name: "shop"}, Groups: group(nil), Nodes: nodes})
	p := pagetest.Open(t, m.url+"#/group/main")
	p.Await(pagetest.HasText(`[data-master="n2"]`, "zone eu-central-1b"))
	for _, card := range []string{`[data-replica="n1"]`, `[data-sentinel="n1"]`, `[data-proxy="p1"]`} {
		checkCondition(t, p, card+" shows its zone", pagetest.HasText(card, "zone eu-central-1a"))
	}
	checkCondition(t, p, "n3 has no zone", "!"+pagetest.Has(`[data-replica="n3"] .tag`))

	m.changes <- api.Snapshot{Groups: group(&fleet.Preference{Nodes: []string{"n2", "n3"}})}
	p.Await(pagetest.HasText(`[aria-label="Details"]`, "n2 or n3"))
	checkCondition(t, p, "the master is in its place", "!"+pagetest.Has("[data-away]"))

	later := time.Now().Add(30 * time.Minute)
	for _, c := range []struct {
		want string
		fleet.Preference
	}{
		{"It cannot return yet: n1 is drained.", fleet.Preference{ReturnAt: later, Blocked: "n1 is drained"}},
		{"It is returning now.", fleet.Preference{Returning: true, Blocked: "an operation is open"}},
		{"It returns to n1 shortly. The last attempt failed: " + markup, fleet.Preference{Target: "n1", Failure: markup}},
		{"by ana. To let it return, run redfleet failover main --release", fleet.Preference{ChosenBy: "ana"}},
		{"away from zone eu-central-1a. It returns to n1 in 2", fleet.Preference{ReturnAt: later, Target: "n1"}},
	} {
		c.Away, c.Zone = true, "eu-central-1a"
		m.changes <- api.Snapshot{Groups: group(&c.Preference)}
		p.Await(pagetest.HasText("[data-away]", c.want))
		checkPhoneWidth(t, p, "#/group/main")
	}
	checkPhoneWidth(t, p, "#/")
	checkCondition(t, p, "the list of groups marks the master", pagetest.HasText("[data-away]", "away from zone eu-central-1a"))
}
