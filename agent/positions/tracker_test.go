package positions

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/ha/newest"
)

// masterFails takes the node n2 down, and polls when the replica has stopped waiting for its link.
func masterFails(r *rig) { r.run(nodeFails("n2"), losesLink, poll, after(relinkTime)) }

func TestRuleAppliesOnlyOutOfSync(t *testing.T) {
	masterIsAhead := func(r *rig) { r.nodes["n2"].info.Offset++ }
	check(t, func(r *rig) bool { return r.Result() != nil }, cases[bool]{
		"a master":                            {when{master}, false},
		"a replica in sync":                   {when{replica}, false},
		"a node without a server":             {when{onlySentinel, replica}, false},
		"a stopped server":                    {when{master, stops("n1"), poll}, true},
		"the link has just gone down":         {when{replica, losesLink, after(time.Second, relinkTime-1)}, false},
		"the link stays down":                 {when{replica, losesLink, after(time.Second, relinkTime)}, true},
		"the link of a barred replica":        {when{barred, replica, losesLink, poll}, true},
		"a full sync has begun":               {when{replica, losesLink, func(r *rig) { r.own().SyncInProgress = true }, poll}, true},
		"the link went down in a pause":       {when{replica, losesLink, commandFails, after(pause)}, true},
		"its master is not a member":          {when{replica, func(r *rig) { r.own().Master.Host = "other" }, poll}, true},
		"the sentinel names another master":   {when{replica, sentinelNames("n3"), poll}, true},
		"the sentinel names none":             {when{replica, func(r *rig) { r.in.Named = fleet.Addr{} }, poll}, false},
		"the sentinel considers it down":      {when{replica, disputed, poll}, true},
		"a briefly silent link":               {when{replica, freezes("n2"), after(silentAfter - 1)}, false},
		"a silent link to a frozen master":    {when{replica, freezes("n2"), after(silentAfter)}, true},
		"a busy link is not checked":          {when{replica, freezes("n2"), ping, after(silentAfter)}, false},
		"a silent link to an idle master":     {when{replica, after(silentAfter)}, false},
		"a silent link to a disputed master":  {when{replica, disputed, after(silentAfter)}, true},
		"a silent link to a busy master":      {when{replica, masterIsAhead, after(silentAfter)}, true},
		"a silent link to a restarted master": {when{replica, func(r *rig) { r.nodes["n2"].info.ReplID = "b" }, after(silentAfter)}, true},
		"catching up after a pause":           {when{replica, masterIsAhead, disputed, after(pause)}, false},
	})
}

func TestPausedReplicaIsBarredWithoutItsMaster(t *testing.T) {
	slowDisk := func(r *rig) { r.diskDelay = pause }
	check(t, func(r *rig) string { return strings.Join(r.calls, ", ") }, cases[string]{
		"the link is down":                {when{replica, losesLink, after(pause)}, "bar"},
		"old data arrives over the link":  {when{replica, freezes("n2"), write, after(pause)}, "bar"},
		"the master replies":              {when{replica, after(pause)}, ""},
		"it is barred already":            {when{barred, replica, losesLink, after(pause)}, ""},
		"a gap of 3 s is not a pause":     {when{replica, losesLink, after(pausedAfter)}, ""},
		"a slow disk is not a pause":      {when{replica, slowDisk, write, poll, losesLink, poll}, ""},
		"a master is not barred after it": {when{master, after(pause)}, ""},
	})
}

func TestReplacedMasterIsDemotedIfItsSuccessorIsDown(t *testing.T) {
	const demoted = "demote to n3, the sentinels had replaced it, and the copy on n3 is newer"
	keepsID := func(r *rig) { r.own().Role = fleet.RoleMaster } // a promotion without a new replication ID
	n2SawSuccessor := func(r *rig) {
		r.nodes["n2"].answer.Remembers = []newest.Sighting{{Node: "n3", Position: r.nodes["n3"].answer.Position}}
	}
	check(t, func(r *rig) string {
		calls := r.calls
		for _, e := range r.events {
			calls = append(calls, e.Why)
		}
		return strings.Join(calls, ", ")
	}, cases[string]{
		"the successor has crashed":      {when{master, failover(100), crashes("n3"), poll}, demoted},
		"a peer remembers the successor": {when{master, failover(100), n2SawSuccessor, nodeFails("n3"), poll}, demoted},
		"a failure is retried": {when{master, failover(100), crashes("n3"), commandFails, poll, poll},
			"demote to n3, demote to n3"},
		"the successor is running":       {when{master, failover(100), poll}, ""},
		"no copy is newer":               {when{master, sentinelNames("n3"), crashes("n3"), poll}, ""},
		"the sentinel has not switched":  {when{master, failover(100), crashes("n3"), sentinelNames("n1"), poll}, ""},
		"it has just been promoted":      {when{replica, failover(100), crashes("n3"), promoted, poll}, ""},
		"it has stopped":                 {when{master, failover(100), crashes("n3"), stops("n1"), poll}, ""},
		"the in-sync set owns the roles": {when{synchronous, master, failover(100), crashes("n3"), poll}, ""},
		"it was named only as a replica": {when{replica, sentinelNames("n1"), poll, failover(100), crashes("n2"), crashes("n3"),
			keepsID, poll}, ""},
	})
}

func TestPollDelay(t *testing.T) {
	check(t, func(r *rig) time.Duration { return r.delay }, cases[time.Duration]{
		"a master":                       {when{master}, pollInterval},
		"a replica in sync":              {when{replica}, pollInterval},
		"a peer is the master":           {when{replica, stops("n1"), poll}, pollInterval},
		"the master has crashed":         {when{replica, stops("n1"), crashes("n2"), poll}, pollLeaderless},
		"the link has just gone down":    {when{replica, losesLink, poll}, pollLeaderless},
		"a replaced master":              {when{master, failover(100), poll}, pollLeaderless},
		"adopted files are moving":       {when{adopted, replica, stops("n1"), poll}, pollLeaderless},
		"a new term is published now":    {when{replica, promoted, poll}, 0},
		"a new term cannot be recorded":  {when{replica, promoted, diskFails, poll}, pollLeaderless},
		"the master's term is not known": {when{replica, failover(100), agentStops("n3"), fullSync, poll}, pollLeaderless},
	})
}

func TestAnswersAreReadOnlyWhenNeeded(t *testing.T) {
	oldRelease := agentStops("n3")
	check(t, func(r *rig) bool {
		before := r.nodes["n2"].reads
		poll(r)
		return r.nodes["n2"].reads > before
	}, cases[bool]{
		"in sync":                            {when{replica}, false},
		"out of sync":                        {when{replica, disputed}, true},
		"an ID without a term":               {when{replica, promoted}, true},
		"a peer has never answered":          {when{oldRelease, replica}, true},
		"no longer after 30 s":               {when{oldRelease, replica, after(discoveryTime - 1), sleep(1)}, false},
		"but again 30 s after the last":      {when{oldRelease, replica, sleep(discoveryTime)}, true},
		"not if every peer has ever replied": {when{replica, sleep(discoveryTime)}, false},
	})
}

func sleep(d time.Duration) step { return func(*rig) { time.Sleep(d) } }

func TestVerdict(t *testing.T) {
	n3IsAhead := func(r *rig) {
		r.nodes["n3"].answer.Position, r.nodes["n3"].info.Offset = positionIn(firstTerm(), 200), 200
	}
	check(t, func(r *rig) string { return fmt.Sprint(r.Result().Copies.Verdict(), " after changes: ", r.changes) }, cases[string]{
		"no copy is newer":               {when{replica, masterFails, poll}, "{leads } after changes: 1"},
		"a peer turns out to be ahead":   {when{replica, masterFails, n3IsAhead, poll}, "{behind n3} after changes: 2"},
		"a server replies for its agent": {when{replica, n3IsAhead, agentStops("n3"), masterFails}, "{behind n3} after changes: 1"},
		"a peer has never answered":      {when{barred, nodeFails("n3"), replica, masterFails}, "{leads } after changes: 1"},
		"a peer no longer answers":       {when{barred, replica, nodeFails("n3"), masterFails}, "{unconfirmed n2} after changes: 1"},
	})
}

func TestAbsentCopiesAreGivenUp(t *testing.T) {
	override := func(r *rig) {
		r.in.Facts.Memory.Override = converge.Override{Rule: fence.RuleAwaitNewest, At: time.Now().UnixMilli()}
	}
	cache := func(r *rig) { r.in.Goal.Config = fleet.Directives{"appendonly": {"no"}, "save": {""}} }
	startEmpty := func(r *rig) { r.in.Goal.StartEmpty = &fleet.EmptyStart{} }
	allBlank := func(r *rig) {
		r.files = newest.Files{}
		for name, n := range r.nodes {
			n.stopped, n.answer = true, &newest.Answer{Node: name, Blank: true}
		}
	}
	check(t, func(r *rig) bool { return r.Result().Copies.Forced }, cases[bool]{
		"not by default":                     {when{replica, masterFails, after(time.Hour)}, false},
		"by an operator":                     {when{replica, override, masterFails}, true},
		"by a cache after 10 s":              {when{cache, replica, masterFails, after(10 * time.Second)}, true},
		"counted from its last master":       {when{cache, replica, after(time.Minute), masterFails}, false},
		"or from the start of the agent":     {when{cache, stops("n1"), nodeFails("n2"), poll}, false},
		"for an empty start":                 {when{startEmpty, allBlank, nodeFails("n2"), poll}, true},
		"unless none is absent":              {when{startEmpty, allBlank, poll}, false},
		"unless a copy has data":             {when{startEmpty, replica, masterFails}, false},
		"unless no empty start is requested": {when{allBlank, nodeFails("n2"), poll}, false},
	})
}

func TestHowLongAShardHasWaited(t *testing.T) {
	check(t, func(r *rig) time.Duration { return r.Result().Copies.AbsentFor.Truncate(time.Minute) }, cases[time.Duration]{
		"since its master failed": {when{cluster, replica, after(time.Hour), masterFails, after(time.Minute)}, time.Minute},
		"since another node failed": {when{cluster, replica, masterFails, after(time.Hour), nodeFails("n3"), poll,
			after(time.Minute)}, time.Minute},
		"since the agent started":   {when{cluster, stops("n1"), poll, after(time.Minute)}, time.Minute},
		"not while it has a master": {when{cluster, replica, stops("n1"), nodeFails("n3"), poll, after(time.Minute)}, 0},
		"never in a Sentinel group": {when{replica, masterFails, after(time.Minute)}, 0},
	})
}

func TestConnectionsAreReplacedOnlyAfterAChange(t *testing.T) {
	check(t, func(r *rig) int { return r.nodes["n2"].dials }, cases[int]{
		"no change":        {when{replica, poll}, 1},
		"a removed member": {when{replica, func(r *rig) { r.in.Goal.Servers = r.in.Goal.Servers[:2] }, poll}, 2},
	})
}

func TestRunPollsAtItsIntervalOrAfterAChange(t *testing.T) {
	running := func(r *rig) {
		r.in.Facts.Redis = &converge.Redis{LinkUp: true}
		r.Update(r.in)
		ctx, cancel := context.WithCancel(r.t.Context())
		r.t.Cleanup(cancel)
		go r.Run(ctx)
		time.Sleep(time.Millisecond)
		synctest.Wait()
	}
	update := func(linkUp bool) step {
		return func(r *rig) {
			r.in.Facts.Redis = &converge.Redis{LinkUp: linkUp}
			r.Update(r.in)
		}
	}
	check(t, func(r *rig) int64 {
		time.Sleep(time.Millisecond)
		synctest.Wait()
		return r.published().Written
	}, cases[int64]{
		"after the interval":       {when{ledBy("n2"), running, write, update(true), sleep(pollInterval)}, 110},
		"not after the same input": {when{ledBy("n2"), running, write, update(true)}, 100},
		"after a changed input":    {when{ledBy("n2"), running, write, update(false)}, 110},
	})
}

func TestDiskErrorIsLoggedOnce(t *testing.T) {
	check(t, func(r *rig) int { return len(r.logged.AllEntries()) }, cases[int]{
		"no error":         {when{replica, write, poll}, 0},
		"a repeated error": {when{replica, diskFails, write, poll, write, poll}, 1},
	})
}
