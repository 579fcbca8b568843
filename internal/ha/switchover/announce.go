package switchover

import (
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// Actions of a Announcement, in addition to Wait.
const (
	// Follow points the replicas in Announcement.To at the new master.
	Follow Action = "follow"
	// Announce announces the new master to the sentinels in Announcement.To.
	Announce Action = "tell"
	// Over ends the announcements.
	Over Action = "over"
)

// Asked is a failover requested from one sentinel.
type Asked struct {
	// Old is the old master. Of is the sentinel that received the request.
	Old fleet.Addr
	Of  fleet.Member
	// Relay is set if the old master's node is lost. Without its sentinel, a majority may have to include Of.
	Relay bool
}

// Vote is a sentinel's latest vote for a failover leader.
type Vote struct {
	ID    string
	Epoch uint64
}

// Announcement is the next step in announcing a new master.
type Announcement struct {
	Do Action
	// Master was promoted in Epoch by the sentinel with this ID.
	Master fleet.Member
	Epoch  uint64
	ID     string
	To     []fleet.Member
	// From, if set, is the sentinel whose hello is sent, in place of the leader's.
	From fleet.Member
	// Soon is set if a replica has been chosen and is about to be promoted.
	Soon bool
	Why  string
}

func announcement(do Action, format string, args ...any) Announcement {
	return Announcement{Do: do, Why: fmt.Sprintf(format, args...)}
}

// NextAnnouncement returns the next step in announcing a promotion early. The leading sentinel notices the
// promotion only at its next INFO, a second later, and meanwhile the other sentinels misdirect
// clients. Spread announces only what the leader has decided and the chosen server confirms, in the
// same hello that the leader is about to send.
//
// A leader that is notified abandons its failover. Its peers often relay the news before its INFO,
// and with Asked.Relay so does the last step, so the other replicas are reconfigured first. They would
// otherwise wait a full failover-timeout (hazard S12). If that would need a full sync, or anything is
// unexpected, Spread leaves the failover to Sentinel.
func NextAnnouncement(a Asked, v Vote, servers []Server, sentinels []Sentinel) Announcement {
	f := Facts{Servers: servers, Sentinels: sentinels}
	lead := f.sentinel(a.Of.Addr)
	switch {
	case lead.Error != "":
		return announcement(Wait, "the sentinel on %s is not responding (%s)", a.Of.Node, lead.Error)
	case lead.Names != a.Old:
		return announcement(Over, "the sentinel on %s already reports master %s and will notify the others", a.Of.Node, lead.Names)
	case !fence.FailsOver(lead):
		return announcement(Wait, "the sentinel on %s shows no failover", a.Of.Node)
	}
	i := slices.IndexFunc(lead.Entries, func(r fleet.SeenInstance) bool { return health.Flagged(r.Flags, "promoted") })
	if i < 0 {
		return announcement(Wait, "the sentinel on %s has not chosen a replica yet", a.Of.Node)
	}
	m := f.server(lead.Entries[i].Addr)
	switch {
	case m.Node == "":
		return announcement(Over, "the sentinel on %s is promoting %s, which is not a server of the group", a.Of.Node, lead.Entries[i].Addr)
	case m.Error != "" || m.Role != fleet.RoleMaster:
		w := announcement(Wait, "the replica on %s is not promoted yet", m.Node)
		w.Soon = true
		return w
	case v.ID != lead.MyID || v.Epoch <= newest(a.Old, sentinels):
		return announcement(Wait, "the sentinel on %s has not reported a vote for itself in a new epoch", a.Of.Node)
	}
	w := repointReplicas(a, lead, m, servers)
	if w.Do == "" {
		w = notifySentinels(a, lead, m, v, sentinels)
	}
	w.Master, w.Epoch, w.ID = m.Member(), v.Epoch, v.ID
	return w
}

// newest returns the highest config epoch in which a sentinel names master.
func newest(master fleet.Addr, sentinels []Sentinel) (epoch uint64) {
	for _, s := range sentinels {
		if s.Names == master {
			epoch = max(epoch, s.Epoch)
		}
	}
	return epoch
}

// repointReplicas returns the step that points the other replicas at m, or a zero Announcement if none is left.
// Like Sentinel, it skips unresponsive replicas that the leader considers down.
func repointReplicas(a Asked, lead Sentinel, m Server, servers []Server) (w Announcement) {
	for _, s := range servers {
		switch {
		case s.Addr == a.Old, s.Addr == m.Addr, s.Follows(m.Addr):
		case s.Error != "":
			if !countedOut(lead, s.Addr) {
				return announcement(Wait, "the replica on %s is not responding (%s)", s.Node, s.Error)
			}
		case !s.Follows(a.Old):
			return announcement(Over, "the server on %s is not a replica of the old master", s.Node)
		case s.ReplID != m.ReplID2 || s.Offset >= m.SecondOffset:
			return announcement(Over, "the replica on %s would need a full sync with the server on %s", s.Node, m.Node)
		default:
			w.Do, w.To = Follow, append(w.To, s.Member())
		}
	}
	return w
}

// countedOut reports whether the sentinel considers the replica down or does not know it.
func countedOut(s Sentinel, replica fleet.Addr) bool {
	i := slices.IndexFunc(s.Entries, func(r fleet.SeenInstance) bool { return r.Addr == replica })
	return i < 0 || health.Flagged(s.Entries[i].Flags, "s_down")
}

// notifySentinels returns the step that notifies sentinels that still name the old master. If one runs its
// own failover or names a third server, the conflict is left to Sentinel.
func notifySentinels(a Asked, lead Sentinel, m Server, v Vote, sentinels []Sentinel) (w Announcement) {
	for _, s := range sentinels {
		switch {
		case s.Addr == a.Of.Addr, s.Error != "", s.Names == m.Addr:
		case s.Names != a.Old || fence.FailsOver(s):
			return announcement(Over, "the sentinel on %s reports master %s (%s)", s.Node, s.Names, s.Flags)
		case knows(s, lead):
			w.Do, w.To = Announce, append(w.To, s.Member())
		}
	}
	for _, s := range sentinels {
		if w.Do == "" && a.Relay && s.Names == m.Addr && s.Epoch == v.Epoch && knows(lead, s) {
			w.Do, w.To, w.From = Announce, []fleet.Member{a.Of}, fleet.Member{Addr: s.Addr, ID: s.MyID}
		}
	}
	if w.Do == "" {
		return announcement(Over, "all sentinels that could be notified report the master on %s, except the sentinel on %s", m.Node, lead.Node)
	}
	return w
}

// knows reports whether s lists peer, so that a hello from peer changes nothing but the master.
func knows(s, peer Sentinel) bool {
	return slices.ContainsFunc(s.Peers, func(p fleet.SeenInstance) bool {
		return p.ID == peer.MyID && p.Addr == peer.Addr
	})
}
