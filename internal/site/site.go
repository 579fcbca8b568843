// Package site decides what a group does that has a twin in another fleet: whom the servers of a standby follow, when
// the old site stops, and which server a promotion makes the master. It is pure.
//
// The two fleets share no Consul. All that one knows of the other is what its servers answer, to the group's password.
package site

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// A server tells where its site stands by the name of an ACL user that is off: no key of a client's, not replicated,
// and in redis.conf from before the start.
const markPrefix = "redfleet-site:"

// Yielded is the state in the mark of a master that its own agent has stopped: its offset is final.
const Yielded fleet.SiteState = "yielded"

// Mark is what a server tells of its site; zero where it tells nothing.
type Mark struct {
	Epoch int
	State fleet.SiteState
}

// User is the mark as it is written.
func (m Mark) User(group string) string {
	return fmt.Sprintf("%s%s:%d:%s", markPrefix, group, m.Epoch, m.State)
}

// IsMark tells one among the users of a server.
func IsMark(user string) bool { return strings.HasPrefix(user, markPrefix) }

// MarkOf is the one with the highest epoch. Another group's counts for nothing: its address was a slip.
func MarkOf(group string, users []string) (m Mark) {
	for _, user := range users {
		rest, own := strings.CutPrefix(user, markPrefix+group+":")
		number, state, _ := strings.Cut(rest, ":")
		if epoch, err := strconv.Atoi(number); own && err == nil && epoch >= m.Epoch {
			m = Mark{epoch, fleet.SiteState(state)}
		}
	}
	return m
}

// A standby's server logs in to whom it follows as a user that its agent has made there, and that ends with that
// process. So one that has come back without its data feeds nobody before an agent has looked at it (promise data-wins).
const loginPrefix = "redfleet-standby:"

// Login is that user.
func Login(node string) string { return loginPrefix + node }

// IsLogin tells one among the users of a server.
func IsLogin(user string) bool { return strings.HasPrefix(user, loginPrefix) }

// A sentinel learns every replica that its master lists, and would make a promoted standby a replica again. So a standby's
// server announces a text that has a port out of range before the real one, and the sentinel passes over that line
// (sentinel.c, sentinelRefreshInstanceInfo and createSentinelAddr). `replica-announced no` only keeps it from clients.
const (
	HiddenHost = "standby.invalid"
	Hidden     = HiddenHost + ",port=-1"
)

// Nowhere is whom a server follows that is parked: it takes no writes, keeps its place in the stream, and gets nothing.
func Nowhere() fleet.Addr { return fleet.Addr{Host: "127.0.0.1"} }

// Server is what one server of either site answered.
type Server struct {
	// Node is empty for one of the other site.
	Node string
	Addr fleet.Addr
	// Asked: a question has ended a moment ago. Error is why it got no answer.
	Asked, Answered bool
	Error           string
	RunID           string
	// Marks are all that it has; Mark is the one that counts.
	Marks []string
	Mark  Mark
	// Follows is zero for a master, and for one that is parked.
	Master                 bool
	Follows                fleet.Addr
	Link, Syncing, Loading bool
	// Hidden: it logs in as a standby does, which is set after what it announces.
	Hidden bool
	// Counts: as a master it takes writes only while enough replicas follow, and would count a standby's server among them.
	Counts bool
	fleet.SiteData
}

// Parked: it follows Nowhere.
func (s Server) Parked() bool { return s.Answered && !s.Master && s.Follows == (fleet.Addr{}) }

// Servers are those of one site.
type Servers []Server

// Any is the first of them that answered and is so.
func (all Servers) Any(is func(Server) bool) (Server, bool) {
	if i := slices.IndexFunc(all, func(s Server) bool { return s.Answered && is(s) }); i >= 0 {
		return all[i], true
	}
	return Server{}, false
}

func (all Servers) has(is func(Server) bool) bool {
	_, found := all.Any(is)
	return found
}

// Those are all that answered and are so.
func (all Servers) Those(is func(Server) bool) Servers {
	return slices.DeleteFunc(slices.Clone(all), func(s Server) bool { return !s.Answered || !is(s) })
}

// Answering are all that answered.
func (all Servers) Answering() Servers { return all.Those(func(Server) bool { return true }) }

// Asked: of each it is known whether it answers.
func (all Servers) Asked() bool {
	return !slices.ContainsFunc(all, func(s Server) bool { return !s.Asked })
}

// Learn gives where a site stands that has these answers of its own servers and of the other's. The other site's epoch
// is told by that site, or by an own server that has heard of it.
func Learn(s fleet.Site, own, others Servers) fleet.Site {
	epoch := s.Epoch
	for _, v := range others.Those(func(v Server) bool { return v.Mark.State.Owns() }) {
		epoch = max(epoch, v.Mark.Epoch)
	}
	for _, v := range own.Those(func(v Server) bool { return !v.Mark.State.Owns() }) {
		epoch = max(epoch, v.Mark.Epoch)
	}
	if epoch > s.Epoch && s.State.Owns() {
		s.State, s.First = fleet.SiteFenced, ""
	}
	s.Epoch = epoch
	return s
}

// Memory is what an agent keeps of an instance, so that a fence lasts when the other site is silent again.
type Memory struct {
	fleet.Site
	// Detached: its role, or a sentinel's file, is from before the group was last dormant.
	Detached bool `json:"detached,omitempty"`
	// Yielded: this process was the master when its site was fenced.
	Yielded bool `json:"yielded,omitempty"`
	// Own: it can hold writes that the other site never had.
	Own bool `json:"own,omitempty"`
	// Saving names the data of which a snapshot was begun, Kept that of which one is kept.
	Saving string `json:"saving,omitempty"`
	Kept   string `json:"kept,omitempty"`
}

// With takes in where the site stands. A node that was away can have missed a whole turn.
func (m Memory) With(s fleet.Site) Memory {
	s = m.Newest(s)
	missed := m.State != "" && (s.Epoch != m.Epoch || s.Turn != m.Turn)
	m.Detached = m.Detached || missed || !s.State.Serves()
	// A new standby can lie over an earlier group's files, and a stopped one holds the only copy.
	m.Own = m.Own || !m.Detached || m.State == "" || s.State == fleet.SiteStopped
	m.Site = s
	m.Yielded = m.Yielded && s.State == fleet.SiteFenced
	return m
}

// Mark is the one that the server is to have.
func (m Memory) Mark() Mark {
	if m.Yielded {
		return Mark{m.Epoch, Yielded}
	}
	return Mark{m.Epoch, m.State}
}

// SentinelEpoch is the configuration epoch with which a promotion's sentinels begin: one that missed it, and comes
// back with its old file, gives way to them.
func SentinelEpoch(s fleet.Site) int { return s.Epoch*1_000_000 + s.Turn*1_000 }

// Furthest is the place of the one that a promotion makes the master, and of equals the first. Offsets tell only within one
// history, so that counts which was heard last; where all were started since, the keys.
func Furthest(all []fleet.SiteData) (best int) {
	for i, d := range all {
		if b := all[best]; d.Silent >= 0 && (b.Silent < 0 || d.Silent < b.Silent) || d.Silent < 0 && b.Silent < 0 && cmp.Or(cmp.Compare(d.Keys, b.Keys), cmp.Compare(d.Offset, b.Offset)) > 0 {
			best = i
		}
	}
	for range all {
		if i := slices.IndexFunc(all, func(d fleet.SiteData) bool { return d.Continues(all[best]) && !all[best].Continues(d) }); i >= 0 {
			best = i
		}
	}
	return slices.IndexFunc(all, func(d fleet.SiteData) bool { return d.Continues(all[best]) })
}
