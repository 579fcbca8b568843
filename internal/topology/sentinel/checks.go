package sentinel

import (
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/health"
)

// Names of the Sentinel-specific checks.
const (
	CheckMaster     = "sentinel-master"
	CheckPeers      = "sentinel-peers"
	CheckReplicas   = "sentinel-replicas"
	CheckReach      = "sentinel-reach"
	CheckQuorum     = "quorum"
	CheckMajority   = "majority"
	CheckPromotable = "promotable"
	CheckFailover   = "failover"
)

// Checks inserts the Sentinel checks before the last common check, and appends CheckFailover.
func (Topology) Checks(common []health.Check) []health.Check {
	on := func(name string, look func(health.Group, *health.Finding)) health.Check {
		return health.Check{Name: name, Needs: fleet.KindSentinel, Look: look}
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
	f.Want = "every sentinel names the master by ROLE and watches " + g.Spec.Sentinel.MasterName + " alone"
	if g.Master == nil {
		f.Fail("no server to compare with is master")
	} else {
		f.Rest(g.Master)
		f.Seen = fmt.Sprintf("%s name %s", health.Count(len(health.Live(g.Sentinels)), "sentinel"), g.Master.Node)
	}
	for _, s := range health.Live(g.Sentinels) {
		f.Rest(s)
		r := s.Report.Sentinel
		switch {
		case g.Master != nil && r.Master != g.Master.Addr:
			f.Fail("the sentinel on", s.Node, "names", health.NameAt(g.Servers, r.Master))
		case !health.Reached(r.MasterFlags):
			f.Fail("the sentinel on", s.Node, "flags its master", r.MasterFlags)
		}
		if !slices.Equal(r.Monitored, []string{g.Spec.Sentinel.MasterName}) {
			f.Fail("the sentinel on", s.Node, "watches", orNobody(r.Monitored))
		}
	}
}

func orNobody(names []string) string {
	if len(names) == 0 {
		return "nothing"
	}
	return health.List(names)
}

// checkPeers checks that every sentinel knows exactly its peers, by address and ID. A wrong or
// extra entry counts as a voter that never votes (hazard S4).
func checkPeers(g health.Group, f *health.Finding) {
	f.Want = fmt.Sprintf("every sentinel knows exactly the %d others by address and id", len(g.Sentinels)-1)
	f.Seen = health.Count(len(health.Live(g.Sentinels)), "complete list")
	for _, s := range health.Live(g.Sentinels) {
		f.Rest(s)
		if id := s.Report.Sentinel.MyID; id != s.ID {
			f.Fail("the sentinel on", s.Node, "has id", id+",", "not", s.ID)
		}
		comparePeers(g, f, s)
	}
}

func comparePeers(g health.Group, f *health.Finding, s *health.Instance) {
	who := "the sentinel on " + s.Node
	known := s.Report.Sentinel.Peers
	for _, other := range g.Sentinels {
		if other == s {
			continue
		}
		entries := slices.DeleteFunc(slices.Clone(known), func(p fleet.SeenInstance) bool { return p.Addr != other.Addr })
		id := other.ID
		switch {
		case len(entries) == 0:
			f.Fail(who, "does not know the one on", other.Node)
		case len(entries) > 1:
			f.Fail(who, "knows the one on", other.Node, fmt.Sprint(len(entries)), "times")
		case id != "" && entries[0].ID != id:
			f.Fail(who, "knows the one on", other.Node, "as", entries[0].ID+",", "not", id)
		}
	}
	for _, p := range known {
		shared := slices.ContainsFunc(g.Shared, func(m fleet.Member) bool { return m.ID == p.ID })
		if m := health.At(g.Sentinels, p.Addr); m == nil && !shared || m == s {
			f.Fail(who, "knows a foreign one,", p.Addr.String(), "with id", p.ID)
		}
	}
}

// checkReplicas checks that every sentinel lists exactly the group's replicas. Sentinel could wipe
// or promote an unrelated server in its list (hazard S14).
func checkReplicas(g health.Group, f *health.Finding) {
	f.Want = "every sentinel lists exactly the servers beside the master"
	f.Seen = health.Count(len(health.Live(g.Sentinels)), "complete list")
	for _, s := range health.Live(g.Sentinels) {
		f.Rest(s)
		r := s.Report.Sentinel
		who := "the sentinel on " + s.Node
		for _, m := range g.Servers {
			listed := slices.ContainsFunc(r.Replicas, func(x fleet.SeenInstance) bool { return x.Addr == m.Addr })
			if !listed && m.Addr != r.Master {
				f.Fail(who, "does not list", m.Node)
			}
		}
		for _, x := range r.Replicas {
			switch {
			case health.At(g.Servers, x.Addr) != nil:
			case x.SaysMaster:
				f.Fail(who, "lists a foreign server,", x.Addr.String()+", which says it is a master: Sentinel would make it a replica and wipe it, or promote it; take its password or its address from it")
			default:
				f.Fail(who, "lists a foreign server,", x.Addr.String())
			}
		}
	}
}

// checkReach checks that each running sentinel has had a reply from every peer since it started.
// Peer lists and CKQUORUM do not show this (hazard S21).
func checkReach(g health.Group, f *health.Finding) {
	f.Want = "each sentinel has an answer from each other one since it started"
	pairs := 0
	for _, s := range health.Live(g.Sentinels) {
		f.Rest(s)
		for _, p := range s.Report.Sentinel.Peers {
			other := health.At(health.Live(g.Sentinels), p.Addr)
			if other == nil || other == s {
				continue
			}
			pairs++
			switch {
			case !health.Reached(p.Flags):
				f.Fail(s.Node, "does not reach", other.Node, "("+p.Flags+")")
			case !p.Reached:
				f.Fail(s.Node, "has no answer from", other.Node, "yet")
			}
		}
	}
	f.Seen = health.Count(pairs, "pair") + " answered"
}

// checkQuorum checks that each sentinel has the spec's quorum and can reach it.
func checkQuorum(g health.Group, f *health.Finding) {
	want := g.Spec.Sentinel.Quorum
	f.Want = fmt.Sprintf("quorum %d, CKQUORUM OK on each sentinel", want)
	f.Seen = fmt.Sprintf("OK on %s", health.Count(len(health.Live(g.Sentinels)), "sentinel"))
	for _, s := range health.Live(g.Sentinels) {
		f.Rest(s)
		r := s.Report.Sentinel
		if r.Quorum != want {
			f.Fail(fmt.Sprintf("the sentinel on %s has quorum %d", s.Node, r.Quorum))
		}
		if r.CKQuorum != "" {
			f.Fail("the sentinel on", s.Node, "says", r.CKQuorum)
		}
		if r.Tilt {
			f.Fail("the sentinel on", s.Node, "is in TILT and does nothing for up to 30 s (a clock jump or a stalled machine)")
		}
	}
}

// checkMajority checks that enough sentinels are reachable to authorize a failover. It adds notes
// on their number and placement (hazard S17).
func checkMajority(g health.Group, f *health.Finding) {
	q := g.Quorum
	f.Want = fmt.Sprintf("at least %d of %s reachable", g.Quorum.Majority, health.Count(len(g.Sentinels), "sentinel"))
	f.Rest(health.Live(g.Sentinels)...)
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
		notes = append(notes, health.Count(n, "sentinel")+" cannot outvote the loss of one; use 3")
	case n%2 == 0:
		notes = append(notes, fmt.Sprintf("%d sentinels survive no more losses than %d", n, n-1))
	}
	machines := map[string]bool{}
	for _, s := range g.Sentinels {
		machines[s.Machine] = true
	}
	if n > 1 && len(machines) == 1 && !machines[""] {
		notes = append(notes, "all sentinels are on one machine")
	}
	return notes
}

// checkPromotable checks that most sentinels see a promotable replica, which CKQUORUM does not
// cover (hazard S6).
func checkPromotable(g health.Group, f *health.Finding) {
	if len(g.Servers) == 1 {
		f.Want = "nothing: the group has one server"
		f.Seen = "the group has one server; nothing can be promoted when it fails"
		return
	}
	f.Want = fmt.Sprintf("a promotable replica at %d sentinels or more", g.Quorum.Majority)
	var without []string
	sees := 0
	for _, s := range health.Live(g.Sentinels) {
		f.Rest(s)
		if health.SeesPromotable(s.Report.Sentinel) {
			sees++
		} else {
			without = append(without, s.Node)
		}
	}
	f.Seen = fmt.Sprintf("%d of %s see a promotable replica", sees, health.Count(len(g.Sentinels), "sentinel"))
	if sees < g.Quorum.Majority {
		f.Fail(fmt.Sprintf("only %d of %s see a promotable replica", sees, health.Count(len(g.Sentinels), "sentinel")) + noneAt(without))
	}
}

func noneAt(nodes []string) string {
	if len(nodes) == 0 {
		return ""
	}
	return ", none on " + health.List(nodes)
}

// checkFailover checks that no failover is running. The leader continues until every replica is
// reconfigured, and a second failover meanwhile can leave it pointing at a dead master (hazard
// S22). Nothing should be stopped or rebooted until this check passes.
func checkFailover(g health.Group, f *health.Finding) {
	f.Want = "no sentinel is carrying a failover out: wait for it before the next restart"
	f.Seen = "none of " + health.Count(len(health.Live(g.Sentinels)), "sentinel")
	for _, s := range health.Live(g.Sentinels) {
		f.Rest(s)
		if health.Flagged(s.Report.Sentinel.MasterFlags, "failover_in_progress") {
			f.Fail("the sentinel on", s.Node, "is carrying a failover out")
		}
	}
}
