package fleet

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"time"
)

// Public packages expose the types of this package, so their released names have to remain.
//
// A renamed field has an alias: a second field with the former name, which is not encoded. Code that produces a value
// fills both, and code that reads one calls WithAliases, because a program may have set either. If both are set, the
// current name takes precedence.

// both returns the value of a field and its alias twice.
func both[T comparable](current, alias T) (T, T) {
	value := cmp.Or(current, alias)
	return value, value
}

// bothLists is like both, for slices.
func bothLists[T any](current, alias []T) ([]T, []T) {
	if current == nil {
		return alias, alias
	}
	return current, current
}

// marshal is like json.Marshal, but leaves it to the calling encoder whether to escape HTML.
func marshal(v any) ([]byte, error) {
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(v)
	return out.Bytes(), err
}

// Users returns UserList, or its alias if only that is set.
func (g Group) Users() UserList {
	if !g.UserList.Any() && g.Roster.Any() {
		return g.Roster
	}
	return g.UserList
}

// SetUsers sets UserList and its alias.
func (g *Group) SetUsers(l UserList) { g.UserList, g.Roster = l, l }

// SetMembers sets Members and its alias.
func (s *Shard) SetMembers(members []ShardMember) { s.Members, s.Seats = members, members }

// SetWorseSince sets WorseSince and its alias.
func (c *Canary) SetWorseSince(t time.Time) { c.WorseSince, c.Worse = t, t }

// WithAliases returns a copy in which WorseSince and its alias have the same value.
func (c Canary) WithAliases() Canary {
	c.WorseSince, c.Worse = both(c.WorseSince, c.Worse)
	return c
}

// WithAliases returns a copy in which ChangeIndex and its alias have the same value.
func (r ReportRecord) WithAliases() ReportRecord {
	r.ChangeIndex, r.Said = both(r.ChangeIndex, r.Said)
	return r
}

// WithAliases returns a copy in which OtherEngines and its alias have the same value.
func (r Report) WithAliases() Report {
	r.OtherEngines, r.Beside = bothLists(r.OtherEngines, r.Beside)
	return r
}

// WithAliases returns a copy in which ManualChanges and its alias have the same value.
func (r InstanceReport) WithAliases() InstanceReport {
	r.ManualChanges, r.ByHand = bothLists(r.ManualChanges, r.ByHand)
	return r
}

// WithAliases returns a copy in which Measurements and its alias have the same value.
func (r RedisReport) WithAliases() RedisReport {
	r.Measurements, r.Vitals = both(r.Measurements, r.Vitals)
	return r
}

// WithAliases returns a copy in which Performance and its alias have the same value.
func (m Measurements) WithAliases() Measurements {
	m.Performance, m.Pace = both(m.Performance, m.Pace)
	return m
}

// WithAliases returns a copy in which TLSMode and its alias have the same value.
func (r TLSReport) WithAliases() TLSReport {
	r.TLSMode, r.Way = both(r.TLSMode, r.Way)
	return r
}

// WithAliases returns a copy in which each field and its alias have the same value.
func (r UsersReport) WithAliases() UsersReport {
	r.Validated, r.Judged = both(r.Validated, r.Judged)
	r.ManualChanges, r.ByHand = bothLists(r.ManualChanges, r.ByHand)
	return r
}

// WithAliases returns a copy in which ReportsMaster and its alias have the same value.
func (s SeenInstance) WithAliases() SeenInstance {
	s.ReportsMaster, s.SaysMaster = both(s.ReportsMaster, s.SaysMaster)
	return s
}

// WithAliases returns a copy in which Endpoints and its alias have the same value.
func (r ProxyReport) WithAliases() ProxyReport {
	r.Endpoints, r.Reach = both(r.Endpoints, r.Reach)
	return r
}

// withAllAliases applies WithAliases to r and everything in it. It modifies nothing that r refers to.
func (r Report) withAllAliases() Report {
	r.Instances = slices.Clone(r.Instances)
	for n := range r.Instances {
		i := &r.Instances[n]
		*i = i.WithAliases()
		i.TLS, i.Sentinel, i.Shared = i.TLS.WithAliases(), i.Sentinel.withAllAliases(), i.Shared.withAllAliases()
		if i.Users != nil {
			i.Users = new(i.Users.WithAliases())
		}
		if i.Redis == nil {
			continue
		}
		i.Redis = new(i.Redis.WithAliases())
		if m := i.Redis.Measurements; m != nil {
			i.Redis.Measurements, i.Redis.Vitals = both(new(m.WithAliases()), nil)
		}
	}
	return r.WithAliases()
}

func (r *SentinelReport) withAllAliases() *SentinelReport {
	if r == nil {
		return nil
	}
	c := *r
	c.Replicas = slices.Clone(c.Replicas)
	for i, replica := range c.Replicas {
		c.Replicas[i] = replica.WithAliases()
	}
	return &c
}

// MarshalJSON also encodes the values that are set only under an alias.
func (r Report) MarshalJSON() ([]byte, error) {
	type plain Report
	return marshal(plain(r.withAllAliases()))
}

// MarshalJSON also encodes users that are set only under the alias.
func (g Group) MarshalJSON() ([]byte, error) {
	type plain Group
	g.UserList = g.Users()
	return marshal(plain(g))
}

// MarshalJSON also encodes a time that is set only under the alias.
func (c Canary) MarshalJSON() ([]byte, error) {
	type plain Canary
	return marshal(plain(c.WithAliases()))
}

// MarshalJSON also encodes endpoints that are set only under the alias.
func (r ProxyReport) MarshalJSON() ([]byte, error) {
	type plain ProxyReport
	return marshal(plain(r.WithAliases()))
}

// UnmarshalJSON also fills the alias.
func (g *Group) UnmarshalJSON(b []byte) error {
	type plain Group
	err := json.Unmarshal(b, (*plain)(g))
	g.Roster = g.UserList
	return err
}

// UnmarshalJSON also fills the alias.
func (s *Shard) UnmarshalJSON(b []byte) error {
	type plain Shard
	err := json.Unmarshal(b, (*plain)(s))
	s.Seats = s.Members
	return err
}

// UnmarshalJSON also fills the alias.
func (c *Canary) UnmarshalJSON(b []byte) error {
	type plain Canary
	err := json.Unmarshal(b, (*plain)(c))
	c.Worse = c.WorseSince
	return err
}

// UnmarshalJSON also fills the alias.
func (r *ProxyReport) UnmarshalJSON(b []byte) error {
	type plain ProxyReport
	err := json.Unmarshal(b, (*plain)(r))
	r.Reach = r.Endpoints
	return err
}

// For returns the event without its text about other groups.
//
// Deprecated: Use VisibleTo, which also withholds the other fields.
func (e Event) For(group string) Event {
	if len(e.Groups()) > 1 {
		action, _, _ := strings.Cut(e.What, ":")
		e.What = action + " " + withheld
	}
	e.Group = group
	return e
}

// Deprecated: Use Member.
func (a *Adoption) Seat(id string) *AdoptedInstance { return a.Member(id) }

// Deprecated: Use VerifyInterval.
func (b BackupSpec) ProofGap() (time.Duration, error) { return b.VerifyInterval() }

// Deprecated: Use Equal.
func (d Directives) Alike(other Directives) bool { return d.Equal(other) }

// Deprecated: Use Accepts.
func (e EngineSpec) Takes(name, version string) bool { return e.Accepts(name, version) }

// Deprecated: Use IsTraceOnly.
func (e Event) Chatter() bool { return e.IsTraceOnly() }

// Deprecated: Use DescribeCopies.
func (g GroupSpec) CopiesInWords() string { return g.DescribeCopies() }

// Deprecated: Use InitialTLSMode.
func (g GroupSpec) FirstWay() TLSMode { return g.InitialTLSMode() }

// Deprecated: Use SharedOnNode.
func (g *InstanceGoal) Beside() (Member, bool) { return g.SharedOnNode() }

// Deprecated: Use NodesWithNewAddress.
func (g *InstanceGoal) Moved(before *InstanceGoal) []string {
	return g.NodesWithNewAddress(before)
}

// Deprecated: Use Submission.
func (k Keys) Ask(group, id string) string { return k.Submission(group, id) }

// Deprecated: Use Inbox.
func (k Keys) Desk(i Inbox) string { return k.Inbox(i) }

// Deprecated: Use InboxOf.
func (k Keys) DeskOf(key string) (Inbox, bool) { return k.InboxOf(key) }

// Deprecated: Use GroupView.
func (k Keys) Excerpt(group string) string { return k.GroupView(group) }

// Deprecated: Use GroupPrefix.
func (k Keys) Folder(group string) string { return k.GroupPrefix(group) }

// Deprecated: Use GroupPrefixes.
func (k Keys) Folders() string { return k.GroupPrefixes() }

// Deprecated: Use NewsPrefix.
func (k Keys) Newsroom() string { return k.NewsPrefix() }

// Deprecated: Use Operation.
func (k Keys) Request(id string) string { return k.Operation(id) }

// Deprecated: Use Operations.
func (k Keys) Requests() string { return k.Operations() }

// Deprecated: Use Member.
func (l *Layout) Seat(id string) (ShardMember, Shard, bool) { return l.Member(id) }

// Deprecated: Use OccupiedNodes.
func (l *Layout) Seated() []string { return l.OccupiedNodes() }

// Deprecated: Use Members.
func (l *Layout) Seats() []ShardMember { return l.Members() }

// Deprecated: Use IsLongRunning.
func (op Operation) Lasts() bool { return op.IsLongRunning() }

// Deprecated: Use GroupView.
func (p Parts) Excerpt(keys Keys, group, by string) GroupView {
	return p.GroupView(keys, group, by)
}

// Deprecated: Use Derived.
func (p Purpose) Gave(password string) bool { return p.Derived(password) }

// Deprecated: Use RunningEngine.
func (r *Report) Runs(goal InstanceGoal) EngineReport { return r.RunningEngine(goal) }

// Deprecated: Use ReportsSettings.
func (r *Report) TellsSettings() bool { return r.ReportsSettings() }

// Deprecated: Use NodesWithLeftovers.
func (st State) Left(group string) []string { return st.NodesWithLeftovers(group) }

// Deprecated: Use NeedsMeasurements.
func (st State) Measures(rec Group) bool { return st.NeedsMeasurements(rec) }

// Deprecated: Use InRollout.
func (st State) RolledOut(group string) bool { return st.InRollout(group) }

// Deprecated: Use RunningEngine.
func (st State) Runs(node, group string) (EngineReport, bool) {
	return st.RunningEngine(node, group)
}

// Deprecated: Use WhyUnresponsive.
func (st State) Silence(node string) string { return st.WhyUnresponsive(node) }

// Deprecated: Use TLSMode.
func (st State) Way(group string) TLSMode { return st.TLSMode(group) }

// Deprecated: Use UserList.
func (u *Users) Roster() UserList { return u.UserList() }

// Deprecated: Use WithoutHeartbeat.
func (v GroupView) Unsigned() GroupView { return v.WithoutHeartbeat() }

// Deprecated: Use State.
func (v GroupView) World(now time.Time) State { return v.State(now) }
