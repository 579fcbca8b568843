package assess_test

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology/sentinel"
)

func TestWhatIsNamedFirst(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, check string
		do          func(state fleet.State)
		seen        string
	}{
		{"an unreadable report before an agent that is gone", assess.CheckReports, func(state fleet.State) {
			state.Reports["n3"] = fleet.ReportRecord{Problem: "no JSON"}
		}, "n3: its report cannot be read: no JSON"},
		{"an agent that is gone before its own last problem", assess.CheckReports, func(state fleet.State) {
			at.Edit(state, "n3", func(r *fleet.ReportRecord) { r.Alive, r.Report.Problem = false, "its goal cannot be read" })
		}, "n3: its agent is offline; the last report is 10s old"},
		{"an agent that is silent before its own last problem", assess.CheckReports, func(state fleet.State) {
			at.Edit(state, "n3", func(r *fleet.ReportRecord) { r.Report.Problem = "its goal cannot be read" })
			at.Silence(state, "n3")
		}, "n3: its agent does not answer Consul's check; the last report is 10s old"},
		{"the agent's own problem before the age of its report", assess.CheckReports, func(state fleet.State) {
			at.Edit(state, "n3", func(r *fleet.ReportRecord) {
				r.Report.Problem, r.Report.At = "its goal cannot be read", at.Now().Add(-time.Hour)
			})
		}, "n3: its goal cannot be read"},
		{"a node that took no goal yet", assess.CheckReports, func(state fleet.State) {
			at.Edit(state, "n3", func(r *fleet.ReportRecord) { r.Report.FleetID = "" })
		}, "n3: its agent has not accepted a goal from this fleet yet"},
		{"another fleet before its epoch", assess.CheckReports, func(state fleet.State) {
			at.Edit(state, "n3", func(r *fleet.ReportRecord) { r.Report.FleetID, r.Report.Epoch = "other", 9 })
		}, "n3: it belongs to fleet other, but Consul's records belong to fleet fleet-1"},
		{"a stop that does not end before the agent's reason", assess.CheckInstances, func(state fleet.State) {
			at.Redis(state, "n2").Unit.Stopping, at.Redis(state, "n2").Reason = true, "its files are not ours"
		}, "redis-main-6379 on n2 is stopping but has not exited"},
		{"another master's name before its flags", sentinel.CheckMaster, func(state fleet.State) {
			s := at.SentinelOn(state, "n3").Sentinel
			s.Master, s.MasterFlags, s.Replicas[0].Addr = at.Server("n2"), "master,s_down", at.Server("n1")
		}, "the sentinel on n3 names n2 as master"},
		{"a peer listed twice before its id", sentinel.CheckPeers, func(state fleet.State) {
			s := at.SentinelOn(state, "n1").Sentinel
			s.Peers[0].ID = at.MyID("n9")
			s.Peers = append(s.Peers, s.Peers[0])
		}, "the sentinel on n1 lists the sentinel on n2 2 times"},
		{"a peer that is lost before one that never answered", sentinel.CheckReach, func(state fleet.State) {
			p := &at.SentinelOn(state, "n1").Sentinel.Peers[0]
			p.Flags, p.Reached = "sentinel,s_down", false
		}, "n1 cannot reach the sentinel on n2 (sentinel,s_down)"},
		{"a member of the group is not foreign, whatever it reports of itself", sentinel.CheckReplicas, func(state fleet.State) {
			at.SentinelOn(state, "n1").Sentinel.Replicas[0].ReportsMaster = true
		}, "3 complete lists"},
		{"a master's append-only file before its snapshot", assess.CheckPersistence, func(state fleet.State) {
			at.Redis(state, "n1").Redis.AOFError, at.Redis(state, "n1").Redis.SaveError = true, true
		}, "n1 cannot write its append-only file and refuses writes (MISCONF): " + checkDiskAdvice},
		{"a replica's append-only file before its snapshot", assess.CheckPersistence, func(state fleet.State) {
			at.Redis(state, "n2").Redis.AOFError, at.Redis(state, "n2").Redis.SaveError = true, true
		}, "n2 cannot write its append-only file: " + checkDiskAdvice},
		{"a master's snapshot stops no write", assess.CheckPersistence, func(state fleet.State) {
			at.Redis(state, "n1").Redis.SaveError = true
		}, "n1 cannot write its snapshot: " + checkSaveAdvice},
		{"a master's snapshot refuses writes", assess.CheckPersistence, func(state fleet.State) {
			at.Redis(state, "n1").Redis.SaveError, at.Redis(state, "n1").Redis.SaveStops = true, true
		}, "n1 cannot write its snapshot and refuses writes (MISCONF): " + checkSaveAdvice},
		{"a replica's takes none anyhow", assess.CheckPersistence, func(state fleet.State) {
			at.Redis(state, "n2").Redis.SaveError, at.Redis(state, "n2").Redis.SaveStops = true, true
		}, "n2 cannot write its snapshot: " + checkSaveAdvice},
		{"what peers saw before an agent that is gone", assess.CheckInstances, func(state fleet.State) {
			at.Kill(state, "n3")
			agentGone(state, "n3")
		}, "redis-main-6379 on n3 is considered down (unreachable from n1, n2); sentinel-main-26379 on n3 is considered down (unreachable from n1, n2)"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			state := at.Healthy(fleet.Sentinel, 3)
			c.do(state)
			if got := check(t, assess.Group(state, at.Group), c.check).Seen; got != c.seen {
				t.Errorf("seen is %q,\nwant    %q", got, c.seen)
			}
		})
	}
}

const (
	checkDiskAdvice = "check its disk. Do not stop the server until it can write again: it would refuse to exit"
	checkSaveAdvice = "check its log for a disk error or too little memory to fork. Do not stop the server until it can write again: it would refuse to exit"
)

// TestWithoutAControlRecord checks that the missing record is reported once, not for every node
// without a goal.
func TestWithoutAControlRecord(t *testing.T) {
	t.Parallel()
	state := at.Healthy(fleet.Sentinel, 3)
	state.Control = nil
	at.Edit(state, "n3", func(r *fleet.ReportRecord) { r.Report.FleetID = "" })
	if got := check(t, assess.Group(state, at.Group), assess.CheckReports).Seen; got != "Consul has no control record for the fleet" {
		t.Errorf("seen is %q", got)
	}
}

func TestANewGroupHasNoGoals(t *testing.T) {
	t.Parallel()
	state := at.Fresh(fleet.Sentinel, 3)
	state.Control = &fleet.Control{Format: fleet.Format, FleetID: at.FleetID}
	if c := check(t, assess.Group(state, at.Group), assess.CheckReports); !c.OK {
		t.Errorf("seen is %q", c.Seen)
	}
}

// TestWhyAStopDoesNotEnd checks the message for a server that refuses to exit because it cannot
// write its data (hazard D2). Sentinels have no data.
func TestWhyAStopDoesNotEnd(t *testing.T) {
	t.Parallel()
	const refuses = " (it cannot save its data: "
	for _, c := range []struct {
		name string
		do   func(state fleet.State) *fleet.InstanceReport
		why  string
	}{
		{"nothing is wrong with the disk", func(state fleet.State) *fleet.InstanceReport { return at.Redis(state, "n2") }, ""},
		{"append-only file", func(state fleet.State) *fleet.InstanceReport {
			at.Redis(state, "n2").Redis.AOFError = true
			return at.Redis(state, "n2")
		}, refuses + checkDiskAdvice + ")"},
		{"snapshot", func(state fleet.State) *fleet.InstanceReport {
			at.Redis(state, "n2").Redis.SaveError = true
			return at.Redis(state, "n2")
		}, refuses + checkSaveAdvice + ")"},
		{"both", func(state fleet.State) *fleet.InstanceReport {
			at.Redis(state, "n2").Redis.AOFError, at.Redis(state, "n2").Redis.SaveError = true, true
			return at.Redis(state, "n2")
		}, refuses + checkDiskAdvice + ")"},
		{"a sentinel", func(state fleet.State) *fleet.InstanceReport { return at.SentinelOn(state, "n2") }, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			state := at.Healthy(fleet.Sentinel, 3)
			i := c.do(state)
			i.Unit.Stopping = true
			want := string(i.ID) + " on n2 is stopping but has not exited" + c.why
			if got := check(t, assess.Group(state, at.Group), assess.CheckInstances).Seen; got != want {
				t.Errorf("seen is %q,\nwant    %q", got, want)
			}
		})
	}
}
