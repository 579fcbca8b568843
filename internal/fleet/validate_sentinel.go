package fleet

import (
	"regexp"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/text"
)

// Limits for the times in [group.sentinel]. A sentinel checks its masters every 50 to 100 ms
// (sentinelTimer, at hz 10 to 20) and pings once per down-after if that is under a second, so below
// 100 ms a reply would always be late.
const (
	minDownAfter       = Duration(100 * time.Millisecond)
	shortDownAfter     = Duration(time.Second)
	maxDownAfter       = Duration(time.Hour)
	minFailoverTimeout = Duration(time.Second)
	maxFailoverTimeout = Duration(time.Hour)
)

// masterNamePattern follows Redis 7.0's sentinel.conf: "The valid charset is A-z 0-9 and the three
// characters '.-_'".
var masterNamePattern = regexp.MustCompile(`^[A-Za-z0-9._-]+$`)

func (v *validator) sentinel(path string, g GroupSpec) {
	switch g.Topology {
	case Replication:
		if !g.Sentinel.isZero() {
			v.errorf(path, "topology %q has no sentinels and no automatic failover; remove [group.sentinel], or set topology = %q", Replication, Sentinel)
		}
		return
	case Cluster:
		if !g.Sentinel.isZero() {
			v.errorf(path, "a cluster has no sentinels, because its masters vote on failovers; remove [group.sentinel]")
		}
		return
	case Sentinel:
	default: // unknown topology, already reported
		return
	}
	s := g.Sentinel
	if len(g.Nodes) > 0 || len(s.Nodes) > 0 { // otherwise already reported for the group
		v.sentinelNodes(path+".nodes", g)
		v.quorum(path+".quorum", s.Quorum, len(s.Nodes))
	}
	v.port(path+".port", s.Port)
	if !masterNamePattern.MatchString(s.MasterName) && s.MasterName != g.Name {
		v.errorf(path+".master_name", "%q is not a valid master name; Sentinel accepts letters, digits and the characters . - _",
			s.MasterName)
	}
	v.downAfter(path+".down_after", s.DownAfter)
	v.lostAfter(path+".lost_after", g)
	v.failoverTimeout(path+".failover_timeout", s.FailoverTimeout)
	if s.ParallelSyncs < 1 {
		v.errorf(path+".parallel_syncs", "%d is too few: after a failover, at least one replica at a time must sync with the new master; use 1 or more", s.ParallelSyncs)
	}
	v.oneOf(path+".announce", "announce", s.Announce, []string{AnnounceAddress, AnnounceHostname})
	if s.Open {
		v.warnf(path+".open", "the sentinels require no password, so anyone who can reach port %d can trigger a failover or make them "+
			"monitor another server; remove this line once their clients send the group's password", s.Port)
	}
}

func (v *validator) onCrash(path string, g GroupSpec) {
	switch {
	case g.Topology == Replication && g.OnCrash != "":
		v.errorf(path, "topology %q has no automatic failover, and a crashed master restarts as master; remove this line, or set topology = %q", Replication, Sentinel)
	case g.Topology == Cluster && g.OnCrash != "":
		v.errorf(path, "in a cluster, a replica takes over from a crashed master; remove this line")
	case g.Topology != Sentinel:
	case g.OnCrash == OnCrashRestart && g.Sentinel.DownAfter < MinRestart:
		v.warnf(path, "with down_after = %q, a crashed master rarely restarts before Sentinel fails over; use down_after = %q or more, or on_crash = %q", g.Sentinel.DownAfter, MinRestart, OnCrashFailover)
	default:
		v.oneOf(path, "on_crash", g.OnCrash, []string{OnCrashFailover, OnCrashRestart})
	}
}

// sentinelNodes warns about sentinel counts with poor fault tolerance (S17).
func (v *validator) sentinelNodes(path string, g GroupSpec) {
	if len(g.Sentinel.Nodes) > 0 && !slices.Equal(g.Sentinel.Nodes, sentinelNodes(g.Nodes)) {
		v.nodes(path, "[group.sentinel]", g.Sentinel.Nodes) // the default list is validated with the group's nodes
	}
	if len(g.Nodes) == 1 {
		v.warnf(path, "the group has one node, so there is no replica to fail over to")
	}
	n := len(g.Sentinel.Nodes)
	switch {
	case n == 0:
		v.errorf(path, "the list is empty and topology %q needs sentinels; remove this line to use the group's nodes, or set topology = %q", Sentinel, Replication)
	case n < 3:
		v.warnf(path, "with %s, losing one leaves no majority and prevents failover; use 3, 5 or 7",
			text.Count(n, "sentinel"))
	case n%2 == 0:
		v.warnf(path, "%s tolerate no more failures than %d, because their majority is %d; use 3, 5 or 7",
			text.Count(n, "sentinel"), n-1, Majority(n))
	case n > 7:
		v.warnf(path, "%s are more than a failover needs, and each must connect to all the others; use 3, 5 or 7",
			text.Count(n, "sentinel"))
	}
}

func (v *validator) quorum(path string, quorum, sentinels int) {
	majority := Majority(sentinels)
	switch {
	case sentinels == 0: // already reported
	case quorum < 1:
		v.errorf(path, "%d is too few: at least one sentinel must detect that the master is down; omit quorum to use the majority (%d)",
			quorum, majority)
	case quorum > sentinels:
		v.errorf(path, "%d is more than the group's %s, so the master could never be marked down; omit quorum to use the majority (%d)", quorum, text.Count(sentinels, "sentinel"), majority)
	case quorum < majority:
		v.warnf(path, "%d is below the majority of %s (%d): a minority can start a failover for a fault that only it sees (%d must still authorize it)", quorum, text.Count(sentinels, "sentinel"), majority, majority)
	case quorum > majority:
		v.warnf(path, "%d is above the majority of %s (%d): losing %d of them prevents failover",
			quorum, text.Count(sentinels, "sentinel"), majority, sentinels-quorum+1)
	}
}

func (v *validator) downAfter(path string, d Duration) {
	switch {
	case d < minDownAfter:
		v.errorf(path, "%s is too short: a sentinel checks its master every 100 ms, so it would mark a healthy master down; use %q or more (default 5s)", d, minDownAfter)
	case d > maxDownAfter:
		v.errorf(path, "%s is too long: a failover cannot start until this time has passed; use %q or less", d, maxDownAfter)
	case fractional(d):
		v.errorf(path, "%s is more precise than Sentinel supports; use whole milliseconds", d)
	case d < shortDownAfter:
		v.warnf(path, "a pause of %s on the master's node, as caused by a slow disk or a VM snapshot, starts a failover", d)
	}
}

func (v *validator) failoverTimeout(path string, d Duration) {
	switch {
	case d < minFailoverTimeout:
		v.errorf(path, "%s is too short to elect a sentinel and promote a replica; use %q or more (default 60s)",
			d, minFailoverTimeout)
	case d > maxFailoverTimeout:
		v.errorf(path, "%s is too long: a stuck failover is retried only after twice this time; use %q or less",
			d, maxFailoverTimeout)
	case fractional(d):
		v.errorf(path, "%s is more precise than Sentinel supports; use whole milliseconds", d)
	}
}

// fractional reports whether d is finer than the milliseconds of sentinel.conf.
func fractional(d Duration) bool { return d%Duration(time.Millisecond) != 0 }

func (s SentinelSpec) isZero() bool {
	return len(s.Nodes) == 0 && s.Port == 0 && s.MasterName == "" && s.Quorum == 0 && s.DownAfter == 0 &&
		s.FailoverTimeout == 0 && s.ParallelSyncs == 0 && s.Announce == "" && !s.Open && s.LostAfter == 0
}
