package positions

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/newest"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// aofSize enables the server's AOF, and sets the size that it reports. The file has 140 bytes.
func aofSize(size int64) step { return func(r *rig) { r.own().AOF, r.own().AOFSize = true, size } }

func TestRecordedPosition(t *testing.T) {
	epoch := func(r *rig) { r.in.Epoch = 7 }
	check(t, func(r *rig) string { return describe(r.stored().record.Last()) }, cases[string]{
		"a write":                         {when{replica, write, poll}, "1.2 a@110"},
		"a write that the AOF lacks":      {when{aofSize(140), replica, write, func(r *rig) { r.own().AOFOK = false }, poll}, "1.2 a@100"},
		"a write while files are covered": {when{replica, covered, write, poll}, "1.2 a@100"},
		"the epoch of its sentinel":       {when{replica, epoch, poll}, "7.2 a@100"},
		"the same on a master":            {when{master, epoch, poll}, "7.2 a@100"},
		"not the epoch of another master": {when{master, epoch, sentinelNames("n3"), poll}, "1.2 a@100"},
		"nor without a link":              {when{replica, epoch, losesLink, poll}, "1.2 a@100"},
		"nor for the term before":         {when{replica, epoch, promoted, sentinelNames("n1"), poll}, "1.2 a@100"},
		"the epoch of its shard":          {when{cluster, replica, func(r *rig) { r.in.Facts.Memory.Seat.Epoch = 7 }, poll}, "7.2 a@100"},
		"nor without a link in a shard": {when{cluster, replica, func(r *rig) { r.in.Facts.Memory.Seat.Epoch = 7 }, losesLink,
			poll}, "1.2 a@100"},
		"a record from another site epoch": {when{replica, func(r *rig) { r.in.Facts.Memory.Site.Epoch++ }}, "none"},
		"a record that cannot be parsed":   {when{replica, func(r *rig) { r.writeFile(recordFile, "{") }}, "none"},
	})
}

// The memory of the last recorded position reveals a rolled-back directory.
func TestMemoryFollowsTheRecord(t *testing.T) {
	check(t, func(r *rig) string { return describe(r.stored().memory.Recorded) }, cases[string]{
		"after a write":               {when{replica, write, poll}, "1.2 a@110"},
		"while the files are covered": {when{replica, covered, promoted, poll, write, poll}, "1.3 c@110"},
		"not if the record failed":    {when{replica, diskFails, write, poll}, "1.2 a@100"},
		"not into another site epoch": {when{replica, func(r *rig) { r.in.Facts.Memory.Site.Epoch++ }}, "none"},
	})
}

func TestWritesToDisk(t *testing.T) {
	check(t, func(r *rig) string {
		r.writes = nil
		poll(r)
		has := func(l effect.Label) bool { return slices.Contains(r.writes, l) }
		return namesOfSet(map[string]bool{"record": has(LabelRecord), "memory": has(LabelRemember), "files": has(LabelKeep)})
	}, cases[string]{
		"an idle replica":             {when{replica}, ""},
		"an idle master":              {when{master}, ""},
		"a write":                     {when{replica, write}, "memory record"},
		"a new process":               {when{replica, func(r *rig) { r.own().RunID = "second" }}, "record"},
		"a new role":                  {when{master, func(r *rig) { r.own().Role = fleet.RoleReplica }}, "files record"},
		"a second later":              {when{replica, sleep(time.Second)}, "memory"},
		"a synchronous replica":       {when{synchronous, replica, sleep(time.Second)}, "memory record"},
		"a synchronous master":        {when{synchronous, master, sleep(time.Second)}, "memory record"},
		"but once a second":           {when{synchronous, replica}, ""},
		"and not without a link":      {when{synchronous, replica, losesLink, poll, sleep(time.Second)}, "memory"},
		"files that are already held": {when{master, noReplicas, poll}, ""},
	})
}

func TestSampleOfTheAOF(t *testing.T) {
	check(t, func(r *rig) string {
		samples := r.stored().record.Samples
		s := samples[len(samples)-1]
		if s.Unused {
			return fmt.Sprint("unused, slack ", s.Slack)
		}
		return fmt.Sprint("size ", s.AOF.Size, ", slack ", s.Slack)
	}, cases[string]{
		"it grew after the reply": {when{aofSize(100), replica}, "size 140, slack 40"},
		"writes are postponed":    {when{aofSize(200), replica}, "size 200, slack 0"},
		"it is being rewritten":   {when{aofSize(100), func(r *rig) { r.own().AOFRewrite = true }, replica}, "size 140, slack 0"},
		"it is off":               {when{replica}, "unused, slack 0"},
		"an adopted server's files": {when{adopted, func(r *rig) { r.writeFile("origin/appendonly.aof", "*1\r\n$4\r\nPING\r\n") },
			aofSize(14), replica}, "size 14, slack 0"},
	})
}

// history formats the recorded terms as TERM ID..END, with their marks.
func history(r *rig) string {
	var terms []string
	for _, s := range r.stored().record.History {
		marks := namesOfSet(map[string]bool{"alone": s.Alone != 0, "abandoned": s.Abandoned, "estimated": s.Estimate != newest.Estimate{}})
		terms = append(terms, strings.TrimSpace(strings.TrimSuffix(fmt.Sprintf("%s %s..%d", s.Term, s.ReplID, s.End), "..0")+" "+marks))
	}
	return strings.Join(terms, ", ")
}

func TestMasterBeginsATerm(t *testing.T) {
	filesGrow := func(r *rig) { r.files.Offset = 70 }
	twoCopies := func(r *rig) { r.in.Goal.Servers = r.in.Goal.Servers[:2] }
	check(t, history, cases[string]{
		"at the offset of its promotion": {when{replica, promoted, write, poll}, "1.2 a..100, 1.3 c"},
		"without a replica":              {when{replica, promoted, noReplicas, poll}, "1.2 a..100, 1.3 c alone"},
		"at its files after a restart":   {when{master, restarts, poll}, "1.2 a..50, 1.3 c"},
		"as they were before it":         {when{master, stops("n1"), poll, restarts, filesGrow, poll}, "1.2 a..50, 1.3 c"},
		"a barred replica without its peer": {when{cluster, twoCopies, barred, replica, masterFails, promoted, poll},
			"1.2 a..100 abandoned, 1.3 c"},
		"with a majority":     {when{cluster, barred, replica, masterFails, promoted, poll}, "1.2 a..100, 1.3 c"},
		"an eligible replica": {when{cluster, twoCopies, replica, masterFails, promoted, poll}, "1.2 a..100, 1.3 c"},
		"in a Sentinel group": {when{twoCopies, barred, replica, masterFails, promoted, poll}, "1.2 a..100, 1.3 c"},
	})
}

func TestReplicaEntersItsMastersTerm(t *testing.T) {
	noAgent := agentStops("n3")
	masterFirst := func(r *rig) { slices.Reverse(r.in.Goal.Servers) }
	check(t, history, cases[string]{
		"the master is the first server":  {when{masterFirst, replica, failover(110), partialSync, poll}, "1.2 a"},
		"after a partial sync":            {when{replica, failover(100), partialSync, poll}, "1.2 a..100, 2.5 b"},
		"not before the term's start":     {when{replica, failover(110), partialSync, poll}, "1.2 a"},
		"when it reaches that":            {when{replica, failover(110), partialSync, poll, write, poll}, "1.2 a..110, 2.5 b"},
		"after a full sync":               {when{replica, failover(80), fullSync, poll}, "1.2 a..80, 2.5 b"},
		"a partial sync needs no agent":   {when{replica, failover(110), noAgent, partialSync, write, write, poll}, "1.2 a..110, 1.3 b"},
		"a full sync waits for the agent": {when{replica, failover(80), noAgent, fullSync, after(time.Second, silentAfter-1)}, "1.2 a"},
		"but only for 2 s": {when{replica, failover(80), noAgent, fullSync, after(time.Second, silentAfter)},
			"1.2 a, 1.3 b"},
		"a master without a history": {when{replica, failover(80), func(r *rig) { r.nodes["n3"].answer.History = nil },
			fullSync, poll}, "1.2 a"},
	})
}

// The server syncs in full from n3, and is promoted before its agent's next poll.
func TestShardMasterContinuesAnUnrecordedTerm(t *testing.T) {
	unseen := func(r *rig) { r.run(fullSync, promoted, poll) }
	// n3 had no backlog, so the sync changed its ID, which its agent has not seen.
	newID := func(r *rig) {
		r.run(fullSync, func(r *rig) { r.nodes["n3"].info.ReplID, r.own().ReplID = "x", "x" }, promoted)
	}
	alone := func(r *rig) { r.nodes["n3"].answer.History[1].Alone = 1 }
	demoted := func(r *rig) {
		n := r.nodes["n3"]
		n.info.Role, n.info.ReplID, n.info.ReplID2 = fleet.RoleReplica, "c", "x"
		n.answer.Master, n.answer.Position = false, newest.Position{ReplID: "c"}
	}
	const continued = "1.2 a..100, 2.5 b..500 alone, 2.6 x..500, 2.7 c"
	check(t, history, cases[string]{
		"a peer has the term":          {when{cluster, master, failover(100), unseen}, "1.2 a..100, 2.5 b..500, 2.6 c"},
		"it is the peer's first":       {when{cluster, ledBy("n2"), promoted, poll}, "1.2 a..100, 1.3 c"},
		"only a server has the ID":     {when{cluster, master, failover(100), alone, newID, poll}, continued},
		"that server has been demoted": {when{cluster, master, failover(100), alone, newID, demoted, poll}, continued},
		"its master had a replica":     {when{cluster, master, failover(100), newID, poll}, "1.2 a..50, 1.6 c"},
		"no server has the ID":         {when{cluster, master, failover(100), alone, newID, stops("n3"), poll}, "1.2 a..50, 1.6 c"},
		"a master without a history": {when{cluster, master, failover(100), func(r *rig) { r.nodes["n3"].answer.History = nil },
			unseen}, "1.2 a..50, 1.6 c"},
		"not in a Sentinel group": {when{master, failover(100), unseen}, "1.2 a..50, 1.6 c"},
	})
}
