package converge

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

// TestAlongsideSharedSentinels checks that the group's own sentinel waits for its turn to start, and
// that only departed shared sentinels are removed from local peer lists.
func TestAlongsideSharedSentinels(t *testing.T) {
	at := func(n string, port int) fleet.Member {
		return fleet.Member{Node: n, Addr: fleet.Addr{Host: n, Port: port}, ID: fmt.Sprint(n, ":", port)}
	}
	watches := func(peers ...string) *fleet.SentinelReport {
		r := &fleet.SentinelReport{Master: at("n2", 1).Addr}
		for _, id := range peers {
			r.Peers = append(r.Peers, fleet.SeenInstance{ID: id})
		}
		return r
	}
	for name, tc := range map[string]struct {
		joined, left, lists string
		shared              *fleet.SentinelReport
		fresh, held         bool
		adopted             bool
		want                string
	}{
		"not its turn":           {joined: "n2", fresh: true, want: "waits"},
		"whatever else it is":    {joined: "n2", fresh: true, adopted: true, want: "waits"},
		"its turn":               {joined: "n2 n1", fresh: true, want: "install"},
		"it ran before its turn": {joined: "n2", lists: "n2:2"},
		"no node has left":       {joined: "n1 n2", lists: "n1:2 n2:2", shared: watches("n2:2")},
		"another one has left":   {joined: "n1 n2", left: "n2", lists: "n1:2 n2:2", shared: watches("n1:3", "n2:2"), want: "forget-shared n1:2 n2:2 forget-shared n1:3 n2:2"},
		"and is forgotten":       {joined: "n1 n2", left: "n2", lists: "n1:2", shared: watches("n1:3")},
		"this one has left":      {joined: "n1 n2", left: "n1", lists: "n1:2 n2:2", shared: watches(), want: "leave-shared n1:2 forget-shared n1:3 n1:2"},
		"and watches no more":    {joined: "n1 n2", left: "n1", lists: "n2:2", shared: &fleet.SentinelReport{}},
		"and does not answer":    {joined: "n1 n2", left: "n1", lists: "n2:2"},
		"the own one is down":    {joined: "n1 n2", left: "n1", shared: watches(), fresh: true, want: "install leave-shared n1:2"},
		"its node has left":      {joined: "n1 n2", left: "n1", lists: "n1:2", shared: watches(), held: true, want: "retire"},
	} {
		g := fleet.InstanceGoal{ID: "s", GroupID: "g", Kind: fleet.KindSentinel, Topology: fleet.Sentinel, Assigned: fleet.Running, Addr: at("n1", 3).Addr,
			Sentinels: []fleet.Member{at("n1", 3), at("n2", 3)}, Monitor: &fleet.Monitor{},
			Shared: &fleet.Shared{Sentinels: []fleet.Member{at("n1", 2), at("n2", 2)}, Joined: strings.Fields(tc.joined), Left: strings.Fields(tc.left)}}
		if tc.held {
			g.Assigned = fleet.Held
		}
		if tc.adopted {
			g.Adopted = &fleet.Origin{}
		}
		in := Instance{Shared: tc.shared}
		if !tc.fresh {
			in.Identity, in.Memory.Started, in.Unit.State, in.Sentinel = "g", true, fleet.UnitActive, &Sentinel{Peers: map[string]bool{}}
			for id := range strings.FieldsSeq(tc.lists) {
				in.Sentinel.Peers[id] = true
			}
		}
		out := Plan(fleet.Goal{Instances: []fleet.InstanceGoal{g}}, Facts{Instances: map[fleet.InstanceID]Instance{g.ID: in}})
		var got []string
		if strings.Contains(out.Reasons[g.ID], "one at a time") {
			got = append(got, "waits")
		}
		for _, s := range out.Steps {
			got = append(got, string(s.Kind), s.Peer.Addr.String())
			for _, m := range s.Peers {
				got = append(got, m.ID)
			}
		}
		if got := strings.Join(strings.Fields(strings.Join(got, " ")), " "); got != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}
