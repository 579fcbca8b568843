package positions

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestPublishedPosition(t *testing.T) {
	const live, files = "1.2 a@100", "1.2 a@50"
	unitFails := func(r *rig) { r.in.Facts.Unit.State = fleet.UnitFailed }
	relinks := func(r *rig) { r.own().LinkUp = true }
	check(t, func(r *rig) string { return describe(r.published().Position) }, cases[string]{
		"a master":                         {when{master}, live},
		"a write advances it":              {when{replica, write, poll}, "1.2 a@110"},
		"a ping does not":                  {when{replica, ping, poll}, live},
		"a node without a server":          {when{onlySentinel, replica}, "none"},
		"a stopped server":                 {when{replica, stops("n1"), poll}, files},
		"a loading server":                 {when{replica, func(r *rig) { r.own().Loading = true }, poll}, files},
		"a frozen server":                  {when{replica, freezes("n1"), poll}, live},
		"no reply from a failed unit":      {when{replica, freezes("n1"), unitFails, poll}, files},
		"frozen since the agent started":   {when{ledBy("n2"), freezes("n1"), poll}, "0.0 a@50"},
		"the files are covered":            {when{replica, covered, stops("n1"), poll}, "none"},
		"adopted files that are moving":    {when{adopted, ledBy("n2"), stops("n1"), poll}, "none"},
		"adopted files that have moved":    {when{adopted, moved, replica, stops("n1"), poll}, files},
		"a restarted replica":              {when{replica, restarts, poll}, files},
		"a restarted replica that synced":  {when{replica, restarts, func(r *rig) { r.own().LinkDownFor = 0 }, poll}, live},
		"a reset of the link's downtime":   {when{replica, losesLink, func(r *rig) { r.own().LinkDownFor = -time.Second }, poll}, live},
		"a failed sync dropped the keys":   {when{replica, losesLink, losesKeys, poll, poll}, "none"},
		"the next sync succeeds":           {when{replica, losesLink, losesKeys, poll, relinks, poll}, live},
		"a write deleted the keys":         {when{replica, losesLink, losesKeys, write, poll}, "1.2 a@110"},
		"there never were keys":            {when{losesKeys, replica, losesLink, poll}, live},
		"just promoted":                    {when{replica, promoted, poll}, live},
		"promoted, with a term":            {when{replica, promoted, poll, poll}, "1.3 c@100"},
		"a master that has just restarted": {when{master, restarts, poll}, files},
		"just after a partial sync":        {when{replica, failover(100), partialSync, poll}, live},
		"just after a full sync":           {when{replica, failover(100), fullSync, poll}, "0.0 b@500"},
	})
}

func TestPublishedState(t *testing.T) {
	drained := func(r *rig) { r.in.Goal.Drained = true }
	skips := func(r *rig) { r.in.Facts.Memory.Skips.Lacking = true }
	check(t, func(r *rig) string {
		a := r.published()
		return namesOfSet(map[string]bool{"master": a.Master, "running": a.Running, "eligible": a.Eligible, "empty": !a.Data,
			"unavailable": a.Unavailable, "skipped": a.Skipped})
	}, cases[string]{
		"a replica in sync":          {when{replica}, "eligible running"},
		"a replica without keys":     {when{losesKeys, replica}, "eligible empty running"},
		"a barred replica":           {when{barred, priorityZero, replica}, "running"},
		"an operator set priority 0": {when{priorityZero, replica}, "running unavailable"},
		"priority 0 after a pause":   {when{replica, priorityZero, after(pause)}, "running"},
		"barred after a pause":       {when{replica, losesLink, after(pause)}, "running"},
		"the bar failed":             {when{replica, losesLink, commandFails, after(pause)}, "eligible running"},
		"a drained replica":          {when{drained, replica}, "eligible running unavailable"},
		"a replica that lacks modules": {when{func(r *rig) { r.in.Facts.Redis = &converge.Redis{AwaitsModules: true} }, replica},
			"eligible running unavailable"},
		"a replica skipped a write":   {when{skips, replica}, "eligible running skipped"},
		"it has stopped since":        {when{skips, replica, stops("n1"), poll}, "skipped"},
		"neither applies to a master": {when{drained, skips, master}, "master running"},
		"a stopped master":            {when{skips, master, stops("n1"), poll}, "master"},
		"a master that cannot start":  {when{master, stops("n1"), func(r *rig) { r.in.Blocked = true }, poll}, "master unavailable"},
		"a frozen replica":            {when{replica, freezes("n1"), poll}, "unavailable"},
		"frozen before its adoption":  {when{adopted, replica, freezes("n1"), poll}, "unavailable"},
	})
}

func TestMasterPublishesItsUnlinkedReplicas(t *testing.T) {
	silent := func(d time.Duration) step { return func(r *rig) { r.own().Replicas[0].Silence = d } }
	check(t, func(r *rig) string { return strings.Join(r.published().Unlinked, " ") }, cases[string]{
		"all are linked":    {when{master}, ""},
		"none is connected": {when{master, noReplicas, poll}, "n2 n3"},
		"one is syncing":    {when{master, func(r *rig) { r.own().Replicas[0].State = "wait_bgsave" }, poll}, "n2"},
		"silent for 2 s":    {when{master, silent(2 * time.Second), poll}, ""},
		"silent for 3 s":    {when{master, silent(3 * time.Second), poll}, "n2"},
		"a replica":         {when{replica}, ""},
	})
}

func TestWhoPublishesAHistory(t *testing.T) {
	check(t, func(r *rig) bool { return len(r.published().History) > 0 }, cases[bool]{
		"a master":                          {when{master}, true},
		"a replica":                         {when{replica}, false},
		"a shard's replica":                 {when{cluster, replica}, true},
		"a shard's stopped replica":         {when{cluster, replica, stops("n1"), poll}, false},
		"a shard's replica, just resynced":  {when{cluster, replica, failover(100), fullSync, poll}, false},
		"a shard's master, just resynced":   {when{cluster, master, failover(100), fullSync, poll}, true},
		"the same, but after a pause":       {when{cluster, master, failover(100), fullSync, after(pause)}, false},
		"the same, but after a restart":     {when{cluster, master, restarts, failover(100), fullSync, poll}, false},
		"the same, but in a Sentinel group": {when{master, failover(100), fullSync, poll}, false},
	})
}

// A node's answers show what it saw three seconds ago, so each case ends with three more polls.
func TestRememberedPositions(t *testing.T) {
	lags := func(r *rig) { r.own().Replicas[0].Offset, r.own().Replicas[1].State = 80, "wait_bgsave" }
	noAgents := func(r *rig) { r.run(agentStops("n2"), agentStops("n3")) }
	check(t, func(r *rig) string {
		after(900*time.Millisecond, 900*time.Millisecond, 900*time.Millisecond)(r)
		var seen []string
		for _, s := range r.stored().memory.Answer("n1", false).Remembers {
			seen = append(seen, fmt.Sprint(s.Node, "@", s.Written))
		}
		return strings.Join(seen, " ")
	}, cases[string]{
		"a replica sees its master":          {when{replica, write, after(time.Second)}, "n2@110"},
		"a master sees what is acknowledged": {when{noAgents, ledBy("n1"), lags, poll, after(time.Second)}, "n2@80"},
		"a stopped server's agent reads all": {when{replica, stops("n1")}, "n2@100 n3@100"},
		"a lost link shows nothing":          {when{replica, noAgents, write, losesLink, after(time.Second)}, ""},
	})
}

func TestNodeCountsOnceItHasSeenAMaster(t *testing.T) {
	check(t, func(r *rig) bool { return r.stored().memory.Joined }, cases[bool]{
		"it is the master":                 {when{master}, true},
		"a master without a term":          {when{ledBy("n1"), poll}, false},
		"a peer is the master":             {when{onlySentinel, replica}, true},
		"that master has stopped":          {when{onlySentinel, ledBy("n2"), crashes("n2"), poll}, false},
		"it stops later":                   {when{onlySentinel, replica, crashes("n2"), poll}, true},
		"its replica has never been ready": {when{ledBy("n2"), crashes("n2"), restarts, poll}, false},
	})
}
