package assess_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/coordinator/assess"
	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// inPhase returns a healthy group in the given bootstrap phase.
func inPhase(phase fleet.Phase) fleet.State {
	state := at.Healthy(fleet.Sentinel, 3)
	state.Services = nil
	at.EditGroup(state, func(g *fleet.Group) { g.Phase, g.WriteProved, g.Probe = phase, false, at.Probe })
	for node := range state.Reports {
		r := at.Redis(state, node).Redis
		r.ProbeSeen, r.WriteRefused = at.Probe, r.Role == fleet.RoleReplica
	}
	return state
}

// lostRecords returns a serving fleet whose spec was reapplied to an empty Consul.
func lostRecords() fleet.State {
	state := at.Healthy(fleet.Sentinel, 3)
	state.Control, state.Groups, state.Goals = nil, nil, nil
	return state
}

func TestBringUp(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name    string
		state   fleet.State
		do      func(state fleet.State)
		want    fleet.GroupState
		message string
	}{
		{"a node never reported", at.Fresh(fleet.Sentinel, 3), func(state fleet.State) { delete(state.Reports, "n2") },
			fleet.GroupForming, "2 of 3 nodes of main are ready: waiting for n2 (no agent has reported)"},
		{"an agent is gone", at.Fresh(fleet.Sentinel, 3), func(state fleet.State) { agentGone(state, "n3") },
			fleet.GroupForming, "n3 (its agent is offline)"},
		{"an engine is missing", at.Fresh(fleet.Sentinel, 3), func(state fleet.State) {
			at.Edit(state, "n3", func(r *fleet.ReportRecord) { r.Report.Engines[0].Problem = "redis-server is not installed" })
		}, fleet.GroupForming, "n3 (redis-server is not installed)"},
		{"all in", at.Fresh(fleet.Sentinel, 3), func(fleet.State) {},
			fleet.GroupElecting, "waiting for the coordinator to elect the initial master"},
		{"the spec prefers a node", at.Fresh(fleet.Sentinel, 3), func(state fleet.State) { state.Spec.Spec.Groups[0].Prefer = "n2" },
			fleet.GroupElecting, "n2 will be the initial master"},
		{"two lineages", at.Fresh(fleet.Sentinel, 3), func(state fleet.State) {
			for i, n := range []string{"n1", "n2"} {
				data := fleet.Dataset{Present: true, ReplID: strings.Repeat(string(rune('a'+i)), 40)}
				at.Edit(state, n, func(r *fleet.ReportRecord) {
					r.Report.Instances = []fleet.InstanceReport{{ID: at.ServerID(), Group: at.Group, Kind: fleet.KindRedis, Dataset: &data}}
				})
			}
		}, fleet.GroupElecting, "`redfleet apply FILE --initial-master main=n1`"},
		{"the record cannot be read", at.Fresh(fleet.Sentinel, 3), func(state fleet.State) {
			state.Problems["redfleet/shop/group/main"] = "invalid character"
		}, fleet.GroupDown, "redfleet/shop/group/main cannot be read (invalid character)"},
		{"starting", inPhase(fleet.PhaseStarting), func(state fleet.State) { at.Redis(state, "n2").State = fleet.Prepared },
			fleet.GroupStarting, "waiting for redis-main-6379 on n2."},
		{"started", inPhase(fleet.PhaseStarting), func(state fleet.State) { at.Redis(state, "n2").Redis.Link = "down" },
			fleet.GroupVerifying, "n2's replication link to n1 is down"},
		{"verifying", inPhase(fleet.PhaseVerifying), func(state fleet.State) {
			at.SentinelOn(state, "n1").Sentinel.Peers[0].Reached = false
			at.Redis(state, "n3").Redis.ProbeSeen = ""
		}, fleet.GroupVerifying, "the test write has not reached n3 (also failing: sentinel-reach)."},
		{"no write refused", inPhase(fleet.PhaseVerifying), func(state fleet.State) { at.Redis(state, "n3").Redis.WriteRefused = false },
			fleet.GroupVerifying, "a test write has not been refused by replica n3"},
		{"verified", inPhase(fleet.PhaseVerifying), func(fleet.State) {}, fleet.GroupVerifying, "all checks pass"},
		{"Consul emptied after serving", lostRecords(), func(fleet.State) {},
			fleet.GroupDegraded, "Consul was emptied or rebuilt; nothing was changed on the nodes"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.do(c.state)
			a := assess.Group(c.state, at.Group)
			if a.State != c.want || !strings.Contains(a.Reason, c.message) {
				t.Errorf("%s: %s\nwant %s: … %s …", a.State, a.Reason, c.want, c.message)
			}
			if want := c.name == "verified"; assess.Verified(a) != want {
				t.Errorf("verified is %v, want %v (%v)", !want, want, failed(a))
			}
		})
	}
}

// TestLostGroupRecord covers a group that the nodes still report, while Consul has the fleet but no
// group record.
func TestLostGroupRecord(t *testing.T) {
	t.Parallel()
	state := at.Healthy(fleet.Sentinel, 3)
	state.Groups = nil
	a := assess.Group(state, at.Group)
	if a.State != fleet.GroupDegraded || a.Master == nil || !strings.Contains(a.Reason, "never recreated automatically") {
		t.Errorf("%s: %s", a.State, a.Reason)
	}
	state.Control.FleetID = "rebuilt"
	a = assess.Group(state, at.Group)
	if a.State != fleet.GroupDegraded || !strings.Contains(a.Reason, "two fleets share these records") {
		t.Errorf("%s: %s", a.State, a.Reason)
	}
}

func TestVerifiedWhileFormingLeavesTheCatalogAside(t *testing.T) {
	t.Parallel()
	state := inPhase(fleet.PhaseVerifying)
	state.Services = []fleet.ServiceEntry{}
	if a := assess.Group(state, at.Group); !assess.Verified(a) {
		t.Errorf("not verified: %v", failed(a))
	}
	if assess.Verified(fleet.Assessment{}) {
		t.Error("an assessment without checks counts as verified")
	}
}

func TestGroupsThatTheSpecDoesNotName(t *testing.T) {
	t.Parallel()
	state := at.Healthy(fleet.Sentinel, 3)
	state.Spec = nil
	all := assess.Fleet(state)
	if len(all) != 1 {
		t.Fatalf("%d assessments, want 1", len(all))
	}
	a := all[0]
	want := "Consul has no spec for group main, but its record is still in Consul, and 3 agents report it (n1, n2 and n3); " +
		"nothing was changed on the nodes. Apply a spec that matches the running group, or run redfleet group remove main."
	if a.State != fleet.GroupDegraded || a.Reason != want || a.Master == nil || a.Master.Node != "n1" {
		t.Errorf("%s: %s, master %v", a.State, a.Reason, a.Master)
	}
	if diff := cmp.Diff([]string{assess.CheckReports}, failed(a)); diff != "" {
		t.Error(diff)
	}
	state.Groups, state.Control = nil, nil
	a = assess.Fleet(state)[0]
	want = "Consul has no spec for group main, but 3 agents report it (n1, n2 and n3); " +
		"nothing was changed on the nodes. Restore Consul's data, or rebuild it from the agents with redfleet recover."
	if a.Reason != want || assess.Verified(a) {
		t.Errorf("reason is %s", a.Reason)
	}
	agentGone(state, "n1", "n2", "n3")
	if a = assess.Fleet(state)[0]; a.State != fleet.GroupDown || a.Master != nil {
		t.Errorf("%s with master %v, and no agent is there", a.State, a.Master)
	}
}

func TestFleetNamesSpecGroupsFirst(t *testing.T) {
	t.Parallel()
	state := at.Healthy(fleet.Sentinel, 3)
	state.Groups["aside"] = fleet.Group{Name: "aside"}
	var names []string
	for _, a := range assess.Fleet(state) {
		names = append(names, a.Name)
	}
	if diff := cmp.Diff([]string{"main", "aside"}, names); diff != "" {
		t.Error(diff)
	}
}
