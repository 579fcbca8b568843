package sentinel

import (
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/text"
)

// Names of the Sentinel-specific checks.
const (
	// CheckMaster passes when every Sentinel names the actual master and monitors only this group.
	// See: docs/operations/troubleshooting.md#sentinels-disagree
	CheckMaster = "sentinel-master"
	// CheckPeers passes when every Sentinel knows exactly the other Sentinels, by address and ID.
	// See: docs/operations/troubleshooting.md#sentinels-disagree
	CheckPeers = "sentinel-peers"
	// CheckReplicas passes when every Sentinel lists exactly the group's replicas.
	// See: docs/operations/troubleshooting.md#sentinels-disagree
	CheckReplicas = "sentinel-replicas"
	// CheckReach passes when every Sentinel has had a reply from every other since it started.
	// See: docs/operations/troubleshooting.md#sentinels-are-down-or-unreachable
	CheckReach = "sentinel-reach"
	// CheckQuorum passes when every Sentinel has the configured quorum and passes
	// `SENTINEL CKQUORUM`.
	// See: docs/operations/troubleshooting.md#sentinels-are-down-or-unreachable
	CheckQuorum = "quorum"
	// CheckMajority passes when a majority of the Sentinels is reachable.
	// See: docs/operations/troubleshooting.md#sentinels-are-down-or-unreachable
	CheckMajority = "majority"
	// CheckPromotable passes when a majority of the Sentinels sees a replica that can be promoted,
	// or the group has one server.
	// See: docs/operations/troubleshooting.md#no-master
	CheckPromotable = "promotable"
	// CheckFailover passes when no Sentinel is performing a failover.
	// See: docs/operations/troubleshooting.md#sentinels-disagree
	CheckFailover = "failover"
)

// Checks inserts the Sentinel checks before the last common check, and appends CheckFailover.
func (Topology) Checks(common []health.Check) []health.Check {
	on := func(name string, observe func(health.Group, *health.Finding)) health.Check {
		return health.Check{Name: name, Needs: fleet.KindSentinel, Run: observe}
	}
	last := len(common) - 1
	return slices.Concat(common[:last], []health.Check{
		on(CheckMaster, checkMaster),
		on(CheckPeers, checkPeers),
		on(CheckReplicas, checkReplicas),
		on(CheckReach, checkReach),
		on(CheckQuorum, checkQuorum),
		on(CheckMajority, checkMajority),
		on(CheckPromotable, checkPromotable),
	}, common[last:], []health.Check{on(CheckFailover, checkFailover)})
}

// checkMaster checks that every sentinel names the actual master and monitors nothing else.
func checkMaster(g health.Group, f *health.Finding) {
	f.Want = "every sentinel names the actual master and monitors only " + g.Spec.Sentinel.MasterName
	if g.Master == nil {
		f.Fail("no server is master")
	} else {
		f.RelyOn(g.Master)
		f.Seen = fmt.Sprintf("%s name %s", text.Count(len(health.Live(g.Sentinels)), "sentinel"), g.Master.Node)
	}
	for _, i := range health.Live(g.Sentinels) {
		f.RelyOn(i)
		r := i.Report.Sentinel
		switch {
		case g.Master != nil && r.Master != g.Master.Addr:
			f.Fail("the sentinel on", i.Node, "names", health.NameAt(g.Servers, r.Master), "as master")
		case !health.Reached(health.MasterFlags(r.MasterFlags, g.Master != nil && g.Master.Report.Redis.Full != nil)):
			f.Fail("the sentinel on", i.Node, "flags its master as", r.MasterFlags)
		}
		if !slices.Equal(r.Monitored, []string{g.Spec.Sentinel.MasterName}) {
			f.Fail("the sentinel on", i.Node, "monitors", orNone(r.Monitored))
		}
	}
}

func orNone(names []string) string {
	if len(names) == 0 {
		return "nothing"
	}
	return text.List(names)
}

// checkPeers checks that every sentinel knows exactly its peers, by address and ID. A wrong or
// extra entry counts as a voter that never votes (hazard S4).
func checkPeers(g health.Group, f *health.Finding) {
	f.Want = fmt.Sprintf("every sentinel knows exactly the %d others by address and ID", len(g.Sentinels)-1)
	f.Seen = text.Count(len(health.Live(g.Sentinels)), "complete list")
	for _, i := range health.Live(g.Sentinels) {
		f.RelyOn(i)
		if id := i.Report.Sentinel.MyID; id != i.ID {
			f.Fail("the sentinel on", i.Node, "has ID", id+",", "not", i.ID)
		}
		comparePeers(g, f, i)
	}
}

func comparePeers(g health.Group, f *health.Finding, i *health.Instance) {
	who := "the sentinel on " + i.Node
	known := i.Report.Sentinel.Peers
	for _, other := range g.Sentinels {
		if other == i {
			continue
		}
		entries := slices.DeleteFunc(slices.Clone(known), func(p fleet.SeenInstance) bool { return p.Addr != other.Addr })
		id := other.ID
		switch {
		case len(entries) == 0:
			f.Fail(who, "does not know the sentinel on", other.Node)
		case len(entries) > 1:
			f.Fail(who, "lists the sentinel on", other.Node, fmt.Sprint(len(entries)), "times")
		case id != "" && entries[0].ID != id:
			f.Fail(who, "lists the sentinel on", other.Node, "as", entries[0].ID+",", "not", id)
		}
	}
	for _, p := range known {
		shared := slices.ContainsFunc(g.Shared, func(m fleet.Member) bool { return m.ID == p.ID })
		if m := health.At(g.Sentinels, p.Addr); m == nil && !shared || m == i {
			f.Fail(who, "lists a sentinel outside the group,", p.Addr.String(), "with ID", p.ID)
		}
	}
}

// checkReplicas checks that every sentinel lists exactly the group's replicas. Sentinel could wipe
// or promote an unrelated server in its list (hazard S14).
func checkReplicas(g health.Group, f *health.Finding) {
	f.Want = "every sentinel lists exactly the group's replicas"
	f.Seen = text.Count(len(health.Live(g.Sentinels)), "complete list")
	for _, i := range health.Live(g.Sentinels) {
		f.RelyOn(i)
		r := i.Report.Sentinel
		who := "the sentinel on " + i.Node
		for _, m := range g.Servers {
			listed := slices.ContainsFunc(r.Replicas, func(x fleet.SeenInstance) bool { return x.Addr == m.Addr })
			if !listed && m.Addr != r.Master {
				f.Fail(who, "does not list replica", m.Node)
			}
		}
		for _, x := range r.Replicas {
			switch {
			case health.At(g.Servers, x.Addr) != nil:
			case x.ReportsMaster:
				f.Fail(who, "lists a server outside the group,", x.Addr.String()+", which is a master: Sentinel could demote and wipe it, or "+
					"promote it; change that server's password or address")
			default:
				f.Fail(who, "lists a server outside the group,", x.Addr.String())
			}
		}
	}
}

// checkReach checks that each running sentinel has had a reply from every peer since it started.
// Peer lists and CKQUORUM do not show this (hazard S21).
func checkReach(g health.Group, f *health.Finding) {
	f.Want = "every sentinel has had a reply from every other since it started"
	pairs := 0
	for _, i := range health.Live(g.Sentinels) {
		f.RelyOn(i)
		for _, p := range i.Report.Sentinel.Peers {
			other := health.At(health.Live(g.Sentinels), p.Addr)
			if other == nil || other == i {
				continue
			}
			pairs++
			switch {
			case !health.Reached(p.Flags):
				f.Fail(i.Node, "cannot reach the sentinel on", other.Node, "("+p.Flags+")")
			case !p.Reached:
				f.Fail(i.Node, "has had no reply from the sentinel on", other.Node, "yet")
			}
		}
	}
	f.Seen = text.Count(pairs, "pair") + " connected"
}

// checkQuorum checks that each sentinel has the spec's quorum and can reach it.
func checkQuorum(g health.Group, f *health.Finding) {
	want := g.Spec.Sentinel.Quorum
	f.Want = fmt.Sprintf("quorum %d, and CKQUORUM passes on every sentinel", want)
	f.Seen = fmt.Sprintf("OK on %s", text.Count(len(health.Live(g.Sentinels)), "sentinel"))
	for _, i := range health.Live(g.Sentinels) {
		f.RelyOn(i)
		r := i.Report.Sentinel
		if r.Quorum != want {
			f.Fail(fmt.Sprintf("the sentinel on %s has quorum %d", i.Node, r.Quorum))
		}
		if r.CKQuorum != "" {
			f.Fail("the sentinel on", i.Node, "reports", r.CKQuorum)
		}
		if r.Tilt {
			f.Fail("the sentinel on", i.Node, "is in TILT mode and takes no action for up to 30 s (after a clock jump or a stall)")
		}
	}
}

// checkMajority checks that enough sentinels are reachable to authorize a failover. It adds notes
// on their number and placement (hazard S17).
func checkMajority(g health.Group, f *health.Finding) {
	q := g.Quorum
	f.Want = fmt.Sprintf("at least %d of %s reachable", g.Quorum.Majority, text.Count(len(g.Sentinels), "sentinel"))
	f.RelyOn(health.Live(g.Sentinels)...)
	seen := fmt.Sprintf("%d of %d reachable", q.Reachable, len(g.Sentinels))
	if notes := placement(g); len(notes) > 0 {
		seen += " (note: " + strings.Join(notes, "; ") + ")"
	}
	f.Seen = seen
	if q.Reachable < g.Quorum.Majority {
		f.Fail(seen)
	}
}

// placement describes weaknesses in the number and placement of the sentinels.
func placement(g health.Group) []string {
	var notes []string
	n := len(g.Sentinels)
	switch {
	case n < 3:
		notes = append(notes, text.Count(n, "sentinel")+" cannot keep a majority if one fails; use 3")
	case n%2 == 0:
		notes = append(notes, fmt.Sprintf("%d sentinels tolerate no more failures than %d", n, n-1))
	}
	machines := map[string]bool{}
	for _, i := range g.Sentinels {
		machines[i.Machine] = true
	}
	if n > 1 && len(machines) == 1 && !machines[""] {
		notes = append(notes, "all sentinels are on one host")
	}
	return notes
}

// checkPromotable checks that most sentinels see a promotable replica, which CKQUORUM does not
// cover (hazard S6).
func checkPromotable(g health.Group, f *health.Finding) {
	if len(g.Servers) == 1 {
		f.Want = "not applicable: the group has one server"
		f.Seen = "the group has one server; there is no replica to promote if it fails"
		return
	}
	f.Want = fmt.Sprintf("at least %d sentinels see a promotable replica", g.Quorum.Majority)
	var without []string
	sees := 0
	for _, i := range health.Live(g.Sentinels) {
		f.RelyOn(i)
		if health.SeesPromotable(i.Report.Sentinel) {
			sees++
		} else {
			without = append(without, i.Node)
		}
	}
	f.Seen = fmt.Sprintf("%d of %s see a promotable replica", sees, text.Count(len(g.Sentinels), "sentinel"))
	if sees < g.Quorum.Majority {
		f.Fail(fmt.Sprintf("only %d of %s see a promotable replica", sees, text.Count(len(g.Sentinels), "sentinel")) + noneAt(without))
	}
}

func noneAt(nodes []string) string {
	if len(nodes) == 0 {
		return ""
	}
	return "; none is seen from " + text.List(nodes)
}

// checkFailover checks that no failover is running. The leader continues until every replica is
// reconfigured, and a second failover meanwhile can leave it pointing at a dead master (hazard
// S22). Nothing should be stopped or rebooted until this check passes.
func checkFailover(g health.Group, f *health.Finding) {
	f.Want = "no failover in progress; wait for it to complete before restarting anything"
	f.Seen = "none in progress on " + text.Count(len(health.Live(g.Sentinels)), "sentinel")
	for _, i := range health.Live(g.Sentinels) {
		f.RelyOn(i)
		if health.Flagged(i.Report.Sentinel.MasterFlags, "failover_in_progress") {
			f.Fail("the sentinel on", i.Node, "is performing a failover")
		}
	}
}
