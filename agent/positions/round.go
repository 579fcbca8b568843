package positions

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/newest"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/safefile"
)

// The effect labels of a tracker.
const (
	LabelRecord   effect.Label = "agent: record the position of a copy"
	LabelRemember effect.Label = "agent: remember the positions of the other copies"
	LabelKeep     effect.Label = "agent: keep or release the files that a sync replaces"
)

// round is one poll of a tracker.
type round struct {
	*Tracker
	*Local
	in *Input
	// live is set if the position is that of the running server, and not of its files.
	live bool
	// current is set if the server is a master or in sync with one, and relinks while a replica has only just lost its link.
	current, relinks bool
	// paused is set if the server has just resumed.
	paused bool
	// synced is set if the server is a replica that has been in sync since it started.
	synced bool
	// unnamed is set if the server is or was linked under a replication ID that has no term yet.
	unnamed bool
}

// observe sets the node's answer, and reports whether it has one.
func (ro *round) observe(ctx context.Context) bool {
	if ro.goal.Kind != fleet.KindRedis {
		ro.last = ro.memory.Answer(ro.node, false)
		return true
	}
	info, err := ro.servers[ro.goal.Addr].Progress(ctx)
	switch {
	case err == nil && !info.Loading:
		ro.observeServer(ctx, info)
	case err != nil && !exited(ro.in, err) && ro.last.Node != "":
		ro.last.Running, ro.last.Eligible, ro.last.Unavailable = false, false, true
	case ro.unmoved(): // its files are moving to redfleet's directory
		return false
	default:
		ro.last = ro.atRest()
		ro.last.Unavailable = ro.in.Blocked
	}
	return true
}

func (ro *round) unmoved() bool { return ro.goal.Adopted != nil && !ro.in.Facts.Memory.Moved }

func (ro *round) atRest() newest.Answer {
	if ro.covered() { // the server has not loaded these files
		return ro.AtRest(converge.Instance{})
	}
	facts := ro.in.Facts
	facts.Disk, _ = ro.Disk(*ro.goal, facts.Memory) // the loop reports damaged files
	a := ro.AtRest(facts)
	// A start cuts off a write that a power failure has torn, which changes the time of the AOF without adding to it.
	if before, held := ro.held(); held && a.Stale && a.Known() && before.ReplID == a.ReplID && before.Written >= a.Written &&
		before.At >= ro.record.Taken {
		a.Stale, a.At = before.Stale, before.At
	}
	return a
}

func (ro *round) observeServer(ctx context.Context, info redis.Info) {
	info.Master = fleet.Unalias(ro.goal.Servers, info.Master)
	ro.compareWithLast(info)
	if !ro.last.Master || !ro.last.Running {
		ro.inherited = ro.last
	}
	master, facts := info.Role == fleet.RoleMaster, ro.in.Facts
	eligible := !master && converge.Eligible(ro.goal, facts.Memory, info.ReplicaPriority, info.LinkDownFor)
	ro.current = master || ro.linked(ctx)
	if ro.paused && eligible && !ro.current {
		// The group may have continued without it, and an election could start before the peers have answered.
		ro.Log.Warn("the server was paused and has lost its master, so it is ineligible for promotion until it is shown to be current")
		eligible = ro.Bar(ctx, *ro.goal, ro.servers[ro.goal.Addr]) != nil
	}
	ro.relinks = eligible && !info.LinkUp && !info.SyncInProgress && time.Since(ro.linkedAt) < relinkTime
	ro.current = ro.current || ro.relinks

	replID, synced := info.ReplID, master || info.LinkDownFor >= 0
	ro.synced = synced && !master && !ro.emptied
	if ro.record.TermOf(replID) == (newest.Term{}) {
		replID, ro.unnamed = info.ReplID2, synced // offsets continue across a promotion
	}
	ro.live = (synced || info.RunID == ro.record.RunID) && ro.record.TermOf(replID) != newest.Term{} && !ro.emptied
	switch {
	case ro.emptied:
		ro.last, ro.live = ro.memory.Answer(ro.node, true), false
	case ro.live:
		ro.last = ro.memory.Answer(ro.node, false)
		ro.last.Position, ro.last.History = ro.sample(ctx, replID), ro.record.History
	case ro.unnamed && !master: // a full sync has replaced the data, and a peer knows the term
		history := ro.last.History
		ro.last = ro.memory.Answer(ro.node, false)
		ro.last.Position = newest.Position{ReplID: info.ReplID, Offset: info.Offset, Written: info.Offset}
		if ro.goal.Cluster != nil && ro.record.Master && ro.record.RunID == info.RunID && !ro.paused {
			ro.last.History = history // it was the master a moment ago, and its successor may need these terms
		}
	default:
		ro.last = ro.atRest()
	}
	a := &ro.last
	a.Master, a.Running, a.Eligible, a.Data = master, true, eligible, info.Keys > 0
	a.Skipped = !master && facts.Memory.Skips.Lacking
	awaitsModules := facts.Redis != nil && facts.Redis.AwaitsModules
	barredByOperator := info.ReplicaPriority == 0 && !facts.Memory.RaisePriority && !ro.paused
	a.Unavailable = !master && (ro.goal.Drained || awaitsModules || barredByOperator)
	for _, m := range ro.goal.Servers {
		isLinked := func(r redis.Replica) bool {
			return r.Addr == m.Addr && r.State == redis.Online && r.Silence <= silentAfter
		}
		if master && m.Addr != ro.goal.Addr && !slices.ContainsFunc(info.Replicas, isLinked) {
			a.Unlinked = append(a.Unlinked, m.Node)
		}
	}
}

// compareWithLast stores the server's reply, and notes what has changed since the last one.
func (ro *round) compareWithLast(info redis.Info) {
	was, now := ro.info, time.Now()
	same, unlinked := info.RunID == was.RunID, info.Role == fleet.RoleReplica && !info.LinkUp
	ro.paused = same && now.Sub(ro.repliedAt) > pausedAfter
	keysVanished := was.Keys > 0 && info.Keys == 0 && info.Offset == was.Offset
	ro.emptied = same && unlinked && (ro.emptied || keysVanished)
	if info.Offset != was.Offset && !ro.paused {
		ro.advancedAt = now
	}
	if !unlinked || was.LinkUp && !ro.paused {
		ro.linkedAt = now
	}
	if info.ReplID != was.ReplID {
		ro.unnamedAt = now
	}
	ro.info, ro.repliedAt = info, now
}

// linked reports whether a replica is receiving from a master that its sentinel accepts. A link stays up for a minute
// after the other end has lost power.
func (ro *round) linked(ctx context.Context) bool {
	master, known := ro.servers[ro.info.Master]
	switch {
	case !ro.info.LinkUp || !known:
		return false
	case time.Since(ro.advancedAt) < silentAfter:
		return !ro.disputed()
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	reply, err := master.Progress(ctx)
	if err != nil || reply.ReplID != ro.info.ReplID {
		return false
	}
	return ro.paused || reply.Offset == ro.info.Offset && !ro.disputed()
}

// master returns the server's master, or the server if it is one.
func (ro *round) master() fleet.Addr {
	if ro.info.Role == fleet.RoleMaster {
		return ro.goal.Addr
	}
	return ro.info.Master
}

// disputed reports whether the local sentinel names another master, or considers this one down.
func (ro *round) disputed() bool {
	return ro.in.Disputed || ro.in.Named != fleet.Addr{} && ro.in.Named != ro.master()
}

// sample returns the position of the running server, and records it if it has changed.
func (ro *round) sample(ctx context.Context, replID string) newest.Position {
	r, info, now := &ro.record, &ro.info, time.Now()
	confirmed := false
	switch {
	case !ro.current || ro.relinks || ro.unnamed:
	case ro.goal.Cluster != nil:
		confirmed = r.Confirm(ro.in.Facts.Memory.Seat.Epoch)
	case ro.in.Named == ro.master():
		confirmed = r.Confirm(ro.in.Epoch)
	}
	counters, master := fmt.Sprint(info.Changes, info.LastSave, info.Keys, info.AOFSize), info.Role == fleet.RoleMaster && !ro.unnamed
	s := newest.Sample{Position: r.Live(replID, info.Offset, counters, now)}
	unwritten := info.AOF && !info.AOFOK // the files do not have this position, and the last sample is a lower bound
	// In a synchronous group, a gap of a few seconds must show that no agent was running.
	everySecond := ro.goal.Synchronous > 0 && (master || info.LinkUp)
	due := r.Due(s.Position, counters, now) || everySecond && now.Unix() != r.Taken
	unchanged := !confirmed && !due && r.Master == master && r.RunID == info.RunID
	if unwritten || unchanged {
		return s.Position
	}
	dir, names := ro.dir, rdb.DefaultNames()
	if ro.unmoved() {
		dir, names = ro.goal.Adopted.Dir, rdb.Names(ro.in.Facts.Memory.OriginNames).OrDefault()
	}
	files, err := rdb.Inspect(dir, names)
	s.AOF = extentOf(files)
	s.Unused = err != nil || !info.AOF || files.Newest() != rdb.AOF || files.Behind()
	counted := info.AOFSize + files.Uncounted()
	s.AOF.Size = max(s.AOF.Size, counted) // the engine postpones writes while an fsync is slow
	if !s.Unused && !info.AOFRewrite {
		s.Slack = s.AOF.Size - counted
	}
	r.Add(s, counters, now)
	r.Master, r.RunID, r.Boot = master, info.RunID, ro.in.Facts.Boot
	ro.saveRecord(ctx)
	return s.Position
}

func (ro *round) covered() bool { return ro.Covered != nil && ro.Covered(ro.goal, &ro.in.Facts) }

func (ro *round) saveRecord(ctx context.Context) (saved bool) {
	if ro.covered() { // the agent's memory still advances, so these files will count as rolled back
		return true
	}
	text, _ := json.Marshal(ro.record) // cannot fail
	began := time.Now()
	saved = ro.do(ctx, LabelRecord, func(context.Context) error { return safefile.Write(filepath.Join(ro.dir, recordFile), text, 0o600) })
	ro.repliedAt = ro.repliedAt.Add(time.Since(began)) // a slow disk is not a pause
	if !saved {
		ro.record.Samples = nil // so that remember does not note a position that is not on disk
	}
	return saved
}

// beginTerm gives the server's new replication ID a term, and reports whether it did. A replica enters its master's term
// once it has reached the offset at which that master began.
func (ro *round) beginTerm(ctx context.Context, c newest.Case, servers []fence.ServerView) bool {
	info, from, span := &ro.info, ro.last, newest.Span{ReplID: ro.info.ReplID}
	if ro.live {
		from.Offset = info.SecondOffset - 1
	} else if info.Role == fleet.RoleMaster && ro.inherited.Known() { // its AOF already has writes of the new term
		from = ro.inherited
	}
	agent := slices.IndexFunc(c.Answers, func(a newest.Answer) bool {
		return a.Master && len(a.History) > 0 && a.History[len(a.History)-1].ReplID == info.ReplID
	})
	server := slices.IndexFunc(servers, func(s fence.ServerView) bool { return s.Role == fleet.RoleMaster && s.ReplID == info.ReplID })
	continues := ro.live && server >= 0 // after a partial sync
	if continues {
		from.Offset = servers[server].SecondOffset - 1
	}
	// A shard's former master can sync and be promoted again between two polls, or sync from a master whose agent is down.
	uncompared := ro.goal.Cluster != nil && !ro.live && ro.record.Master
	switch {
	case info.Role == fleet.RoleMaster:
		if history := ro.continuedHistory(c, servers); history != nil {
			ro.reportDiscarded(ctx, history)
			ro.record.History = history
			from = newest.Answer{Position: newest.Position{ReplID: info.ReplID2, Offset: info.SecondOffset - 1}}
		} else if uncompared && info.SecondOffset > 0 {
			ro.reportDiscarded(ctx, nil)
		}
		if len(info.Replicas) == 0 {
			span.Alone = time.Now().Add(-info.Uptime).Unix()
		}
		ro.record.Begin(span, from.Position, fleet.NodeAt(ro.goal.Servers, ro.master()), c)
		ro.record.MarkEstimated(from)
		was := ro.inherited
		if ro.goal.Cluster != nil && was.Running && !was.Master && !was.Eligible && 2*len(c.Absent()) >= len(c.Servers) {
			ro.record.MarkAbandoned()
		}
	case continues && info.Offset < from.Offset:
		return false
	case agent >= 0:
		if !ro.live {
			ro.reportDiscarded(ctx, c.Answers[agent].History)
		}
		ro.record.History = c.Answers[agent].History
	case !continues && time.Since(ro.unnamedAt) < silentAfter: // only the master's history shows what a full sync discarded
		return false
	default:
		if uncompared {
			ro.reportDiscarded(ctx, nil)
		}
		ro.record.Begin(span, from.Position, fleet.NodeAt(ro.goal.Servers, ro.master()), c)
	}
	ro.inherited = newest.Answer{}
	return ro.saveRecord(ctx)
}

// remember updates the agent's memory from the answers and from the server's own links.
func (ro *round) remember(ctx context.Context, answers []newest.Answer) {
	m, before := &ro.memory, ro.memory
	before.Seen = maps.Clone(m.Seen)
	m.Joined = m.Joined || ro.synced // its master may have gone before this agent saw it
	seen := map[string]newest.Sighting{}
	if own := ro.last.Position; ro.live && ro.current && !ro.relinks {
		m.Joined = true
		seen[fleet.NodeAt(ro.goal.Servers, ro.info.Master)] = newest.Sighting{Position: own}
		for _, r := range ro.info.Replicas {
			if acknowledged := own; r.State == redis.Online {
				acknowledged.Written = min(own.Written, r.Offset)
				seen[fleet.NodeAt(ro.goal.Servers, r.Addr)] = newest.Sighting{Position: acknowledged}
			}
		}
	}
	for _, a := range answers {
		seen[a.Node] = newest.Sighting{Position: a.Position, Unlinked: a.Unlinked}
		m.Joined = m.Joined || a.Master && a.Running
		if !slices.Contains(m.Upgraded, a.Node) {
			m.Upgraded = append(slices.Clone(m.Upgraded), a.Node)
		}
	}
	if time.Since(ro.seenAt) >= pollInterval*9/10 {
		ro.seenAt = time.Now()
		for _, server := range ro.goal.Servers {
			if s, ok := seen[server.Node]; ok {
				s.Node = server.Node
				m.See(s)
			}
		}
	}
	if last := ro.record.Last(); ro.live && last.Known() {
		last.Offset = last.Written
		m.Recorded = last
	}
	if !reflect.DeepEqual(before, *m) {
		began := time.Now()
		ro.do(ctx, LabelRemember, func(context.Context) error { return ro.Store.SaveCopies(ro.goal.ID, m) })
		ro.repliedAt = ro.repliedAt.Add(time.Since(began))
	}
}
