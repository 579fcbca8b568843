package synchronous

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/positions"
	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/insync"
	"github.com/redfleet/redfleet/internal/ha/newest"
	"github.com/redfleet/redfleet/internal/ha/roles"
	"github.com/redfleet/redfleet/internal/ha/site"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

const (
	// moment is long enough for an idle member to notice a change, and to act on it.
	moment = maxInterval + 50*time.Millisecond
	// retrying is in the warning about a failed step.
	retrying = "cannot maintain the in-sync set"
)

func TestHealthyGroupIsOnlyPolled(t *testing.T) {
	eachCase(t, map[string]int{"on the master": 0, "on a replica": 1}, func(r *rig, i int) {
		master := r.servers()[i]
		r.beginWith(master)
		r.run(time.Second)
		r.expect("the report", r.report(), fleet.InSyncReport{Term: 7, Master: master.Node, Members: []string{"n1", "n2", "n3"}})
		r.expect("awaited", r.member.Status().Awaited, master != r.n1)
		r.expect("changes of the status", r.changes, 1)
		r.n1.polls, r.n2.polls, r.n3.polls = 0, 0, 0
		r.run(time.Second)
		r.expect("polls in a second", []int{r.n1.polls, r.n2.polls, r.n3.polls}, []int{10, 10, 10})
		r.expectLines("commands and events", slices.Concat(r.n1.commands, r.sentinel.commands, r.events))
		r.expectLog()
	})
}

func TestPollsAreFasterAfterAChange(t *testing.T) {
	withRig(t, func(r *rig) {
		r.beginWith(r.n2)
		r.in.Stopping = true
		r.run(0)
		r.n1.polls = 0
		r.run(10 * minInterval)
		r.expect("polls", r.n1.polls, 10)
	})
}

func TestRoleFollowsTheRecord(t *testing.T) {
	detach := fmt.Sprint("REPLICAOF ", site.Nowhere().Host, " ", site.Nowhere().Port)
	const stored, follow, promote = "in-sync record 8", "REPLICAOF n2 6379", "REPLICAOF NO ONE"
	disconnect := []string{"CLIENT KILL TYPE normal", "CLIENT KILL TYPE pubsub", "CLIENT UNPAUSE"}
	elect := func(r *rig) { r.loseMaster(); r.n3.Note.Suspects = true }
	type testCase struct {
		setUp           func(*rig)
		refuses, master string
		commands, log   []string
	}
	eachCase(t, map[string]testCase{
		"a replica takes over": {setUp: elect, master: "n1",
			commands: []string{detach, promote}, log: []string{stored, "detached", "promoted the server in term 8"}},
		"the promotion is refused": {setUp: elect, refuses: promote, master: "n1",
			commands: []string{detach, promote}, log: []string{stored, "detached", retrying}},
		"a replica follows the new master": {setUp: func(r *rig) { r.beginWith(r.n3); r.failOver() }, master: "n2",
			commands: []string{follow}, log: []string{stored, "follows the master n2:6379"}},
		"a replaced master disconnects its clients": {setUp: (*rig).failOver, master: "n2",
			commands: append([]string{follow}, disconnect...), log: []string{stored, "follows the master n2:6379"}},
		"a replaced master detaches until its successor leads": {setUp: func(r *rig) { r.spread(record(8, "n2")) }, master: "n2",
			commands: append([]string{detach}, disconnect...), log: []string{stored, "detached"}},
		"the demotion is refused": {setUp: (*rig).failOver, refuses: follow, master: "n2",
			commands: []string{follow}, log: []string{stored, retrying}},
	}, func(r *rig, tc testCase) {
		if tc.setUp(r); tc.refuses != "" {
			r.n1.refuses, r.n1.refusal = strings.ToUpper(tc.refuses), "ERR refused"
		}
		r.run(moment)
		r.expect("the stored record", Stored(r.member.Dir), record(8, tc.master))
		r.expectLines("commands", slices.Compact(r.n1.commands), tc.commands...)
		r.expectLog(tc.log...)
		r.expectLines("events", r.events)
	})
}

// The other agents take a note to mean that its record is on this node's disk.
func TestRecordIsNotPublishedUntilItIsStored(t *testing.T) {
	withRig(t, func(r *rig) {
		r.fillDisk()
		r.failOver()
		r.run(reportAfter - maxInterval)
		r.expect("the reason before a second has passed", r.report().Waiting, "")
		r.run(maxInterval)
		r.expect("the reason", r.report().Waiting, "the agent on n1 cannot maintain the in-sync set; see its log")
		r.expect("the published version", r.n1.Note.Record.Version, uint64(7))
		r.expectLog(retrying)
	})
}

func TestMasterChangesTheSet(t *testing.T) {
	type testCase struct {
		setUp                 func(*rig)
		members, slow, events []string
	}
	const without = "the in-sync set of group main is n1, n2: it was n1, n2, n3"
	eachCase(t, map[string]testCase{
		"the level is turned on again": {
			setUp: func(r *rig) {
				r.run(0)
				r.in.Goal.Synchronous++
				r.n2.Note.Record, r.n3.Note.Record = insync.Initial(&r.in.Goal), insync.Initial(&r.in.Goal)
			},
			members: []string{"n1", "n2", "n3"}, events: []string{"is n1, n2, n3: it was created for synchronous durability"}},
		"a replica exits": {setUp: func(r *rig) { r.n3.Exited = true }, members: []string{"n1", "n2"}, events: []string{without}},
		"a replica stays behind": {
			setUp: func(r *rig) {
				for range 40 {
					r.n1.Offset += 10
					r.n2.Offset, r.n3.Offset = r.n1.Offset, r.n1.Offset-30
					r.run(maxInterval)
				}
			},
			members: []string{"n1", "n2"}, slow: []string{"n3"}, events: []string{"the replica on n3 is too slow", without}},
	}, func(r *rig, tc testCase) {
		tc.setUp(r)
		r.run(time.Second / 2)
		r.expect("the set in Consul", r.inConsul().Members(), tc.members)
		r.expect("the stored record", Stored(r.member.Dir), r.inConsul())
		r.expect("the published record", r.n1.Note.Record, r.inConsul())
		r.expect("the reported set", r.report().Members, tc.members)
		r.expect("the slow replicas", r.report().Slow, tc.slow)
		r.expectLines("events", r.events, tc.events...)
	})
}

func TestNoteShowsWhatOnlyTheNodeKnows(t *testing.T) {
	type testCase struct {
		setUp func(*rig)
		want  insync.Local
	}
	eachCase(t, map[string]testCase{
		"a replica is about to stop":  {func(r *rig) { r.beginWith(r.n2); r.in.Stopping = true }, insync.Local{Leaving: true}},
		"a master is about to stop":   {func(r *rig) { r.in.Stopping = true }, insync.Local{}},
		"snapshots fail":              {func(r *rig) { r.in.SaveStops = true }, insync.Local{Leaving: true}},
		"a write was skipped":         {func(r *rig) { r.in.Skipped = true }, insync.Local{Skipped: true}},
		"a complete AOF is rewritten": {func(r *rig) { r.n1.Rewrite = 3 }, insync.Local{SafeRewrite: 3}},
		"a rewrite is only scheduled": {func(r *rig) { r.n1.Rewrite = -1 }, insync.Local{}},
		"the first AOF is being written": {func(r *rig) {
			r.n1.Rewrite = 3
			errtest.Must(r, os.MkdirAll(filepath.Join(r.member.Dir, "appendonlydir", "temp-appendonly.aof.incr"), 0o700))
		}, insync.Local{}},
	}, func(r *rig, tc testCase) {
		tc.setUp(r)
		r.run(0)
		r.expect("the note", r.n1.Note.Local, tc.want)
	})
}

// track gives the member a tracker that has polled the server once.
func (r *rig) track(memory converge.Memory) {
	dir := r.TempDir()
	r.in.Tracker = &positions.Tracker{DataDir: dir, Store: errtest.Value(state.Open(dir)), Log: r.member.Log, Changed: func() {},
		Disk: func(fleet.InstanceGoal, converge.Memory) (converge.Disk, error) {
			return converge.Disk{Files: newest.Files{Data: true, ReplID: "history", Offset: 100}}, nil
		}}
	r.in.Goal.ID, r.in.Goal.Kind = "redis-main-6379", fleet.KindRedis
	r.in.Tracker.Update(positions.Input{Goal: r.in.Goal, Via: r.in.Via, Password: r.in.Password, Facts: converge.Instance{Memory: memory}})
	ctx, cancel := context.WithTimeout(r.Context(), time.Millisecond)
	defer cancel()
	r.await(func() { r.in.Tracker.Run(ctx) })
}

// A position decides which restarted member takes over, so it must be that of the data which the server has now.
func TestNoteHasOnlyACurrentPosition(t *testing.T) {
	type testCase struct {
		// stopped and skipped describe the server when the tracker polls it, and change what happens afterwards.
		stopped, skipped bool
		change           func(*rig)
		// want is the offset of the note's copy, or -1 if it has none.
		want int64
	}
	eachCase(t, map[string]testCase{
		"nothing has changed":             {want: 100},
		"a write was skipped":             {skipped: true, want: 0},
		"the offset has moved":            {change: func(r *rig) { r.n1.Offset++ }, want: -1},
		"the replication ID is another":   {change: func(r *rig) { r.n1.ReplID = "other" }, want: -1},
		"the server is loading":           {change: func(r *rig) { r.n1.Loading = true }, want: -1},
		"the tracker has no result":       {change: func(r *rig) { r.in.Tracker = &positions.Tracker{} }, want: -1},
		"the server was down at the poll": {stopped: true, change: func(r *rig) { r.n1.ReplID, r.n1.Offset = "", 0 }, want: -1},
	}, func(r *rig, tc testCase) {
		r.loseMaster()
		var memory converge.Memory
		r.n1.Exited, memory.Skips.Lacking = tc.stopped, tc.skipped
		r.track(memory)
		if r.n1.Exited = false; tc.change != nil {
			tc.change(r)
		}
		r.run(0)
		got, log := int64(-1), []string(nil)
		if c := r.n1.Note.Copy; c != nil {
			got, log = c.Offset, []string{fmt.Sprint("the data is at offset ", c.Offset)}
		}
		r.expect("the published offset", got, tc.want)
		r.expectLog(log...)
	})
}

func TestLeavingTheLevel(t *testing.T) {
	detach := func(r *rig) { r.beginWith(r.n2); r.n1.Follows, r.n1.LinkUp = fleet.Addr{}, false }
	type testCase struct {
		setUp    func(*rig)
		commands []string
		left     bool
	}
	eachCase(t, map[string]testCase{
		"the master keeps its role":                  {func(*rig) {}, []string{deleteNote}, true},
		"a replica keeps its master":                 {func(r *rig) { r.beginWith(r.n2) }, []string{deleteNote}, true},
		"a detached replica follows the last master": {detach, []string{deleteNote, "REPLICAOF n2 6379"}, true},
		"it stays detached if that server is removed": {func(r *rig) { detach(r); r.writeFile(record(7, "n4")) },
			[]string{deleteNote}, true},
		"it stays detached on a standby site":    {func(r *rig) { detach(r); r.in.Owner = roles.Standby }, []string{deleteNote}, true},
		"a server that is down keeps its record": {func(r *rig) { r.n1.Exited = true }, nil, false},
	}, func(r *rig, tc testCase) {
		r.in.Owner = roles.Sentinel
		tc.setUp(r)
		r.run(0)
		r.expectLines("commands", r.n1.commands, tc.commands...)
		r.expect("left", r.member.Status().Left, tc.left)
		r.expect("the record is deleted", Stored(r.member.Dir).Version == 0, tc.left)
	})
}
