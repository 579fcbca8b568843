// Package operationtest simulates a small fleet for operation tests, without Redis, Consul or a
// real clock.
package operationtest

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/coordinator/operation/replace"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology/sentinel"
)

// Town is a simulated fleet whose live agents follow their goals. Servers and sentinels exist only
// as reports.
type Town struct {
	t *testing.T
	W fleet.State
	// Dead are the nodes that do not report.
	Dead map[string]bool
	// Known lists the nodes that each sentinel knows; see at for the key.
	Known map[string][]string
	// Forgot holds each sentinel's last reset token.
	Forgot map[string]string
	Master string
	Now    time.Time
	// Resets records every sentinel reset.
	Resets []Reset
	seen   map[string]time.Time
	// Largest and Most are the maximum numbers of records and groups in one step.
	Largest, Most int
	// Told collects the operations' events.
	Told []fleet.Event
}

// Reset is one SENTINEL RESET.
type Reset struct {
	Node string
	At   time.Time
}

// New returns a Town with one serving group.
func New(t *testing.T, topology fleet.Topology, nodes int) *Town {
	t.Helper()
	to := &Town{t: t, W: assesstest.Healthy(topology, nodes), Dead: map[string]bool{}, Known: map[string][]string{},
		Forgot: map[string]string{}, Master: "n1", Now: assesstest.Now(), seen: map[string]time.Time{}}
	to.W.Requests, to.W.Services = map[string]fleet.Operation{}, nil
	for i := range nodes {
		node := fmt.Sprintf("n%d", i+1)
		for j := range nodes {
			if j != i {
				to.Known[node] = append(to.Known[node], fmt.Sprintf("n%d", j+1))
			}
		}
	}
	to.Plan()
	to.Report()
	return to
}

// Join adds a reporting node.
func (to *Town) Join(node string) {
	r := to.W.Reports["n1"].Report
	r.Node, r.Address, r.MachineID, r.Instances, r.FleetID, r.Epoch = node, assesstest.Address(node), "machine-"+node, nil, "", 0
	to.W.Reports[node] = fleet.ReportRecord{Report: r, Alive: true}
}

// Ask writes the same records as `redfleet node remove`.
func (to *Town) Ask(node, with string) replace.Plan {
	to.t.Helper()
	p := replace.Replace(to.W, node, with)
	if len(p.Refused) > 0 {
		to.t.Fatalf("refused: %v", p.Refused)
	}
	r := replace.Made(fmt.Sprintf("r%d", len(to.W.Requests)), "test", to.Now, p)
	to.W.Requests[r.ID] = r
	rec := replace.NewSpec(*to.W.Spec, p)
	to.W.Spec = &rec
	return p
}

// Pass advances time by a second and runs the coordinator and agents once.
func (to *Town) Pass() {
	to.Now = to.Now.Add(time.Second)
	to.W.Now = to.Now
	if !to.Plan() {
		for _, g := range to.W.Groups {
			if g.Members != nil && g.Members.Forget != nil && to.seen[g.Members.Forget.Token].IsZero() {
				to.seen[g.Members.Forget.Token] = to.Now
			}
		}
		s, _ := to.Next(operation.Options{Known: func(token string) time.Duration { return to.Now.Sub(to.seen[token]) }})
		to.Largest = max(to.Largest, len(s.Requests)+len(s.Groups)+len(s.Events))
		to.Most, to.Told = max(to.Most, len(s.Groups)), append(to.Told, s.Events...)
		for _, r := range s.Requests {
			to.W.Requests[r.ID] = r
		}
		for _, g := range s.Groups {
			to.W.Groups[g.Name] = g
		}
	}
	to.Report()
}

// Plan applies the next plan and reports whether there was one.
func (to *Town) Plan() bool {
	before := to.records()
	p := plan.Next(to.W, func() string { return "new" })
	to.unchanged(before, "a plan")
	for _, g := range p.Update {
		to.W.Groups[g.Name] = g
	}
	for _, g := range p.Goals {
		to.W.Goals[g.Node] = g
		to.W.Control = &fleet.Control{Format: fleet.Format, FleetID: assesstest.FleetID, Committed: p.Epoch}
	}
	return !p.Empty()
}

// records returns the state as JSON.
func (to *Town) records() string {
	to.t.Helper()
	b, err := json.Marshal(to.W)
	if err != nil {
		to.t.Fatal(err)
	}
	return string(b)
}

// unchanged fails the test if the records were modified in place. The coordinator reuses them
// between passes.
func (to *Town) unchanged(before, who string) {
	to.t.Helper()
	if now := to.records(); now != before {
		to.t.Fatalf("%s changed the records that it was given:\n%s\n%s", who, before, now)
	}
}

// Runs reports whether node is alive and assigned a running instance.
func (to *Town) Runs(node string) bool {
	return !to.Dead[node] && slices.ContainsFunc(to.W.Goals[node].Instances, func(g fleet.InstanceGoal) bool { return g.Assigned == fleet.Running })
}

// Report updates the live nodes' reports to match their goals.
func (to *Town) Report() {
	for node, goal := range to.W.Goals {
		rec := to.W.Reports[node]
		if rec.Alive = !to.Dead[node]; rec.Alive {
			rec.Report.Instances, rec.Report.FleetID, rec.Report.Epoch, rec.Report.At = nil, goal.FleetID, goal.Epoch, to.Now
			for i := range goal.Instances {
				rec.Report.Instances = append(rec.Report.Instances, to.instance(node, &goal.Instances[i]))
			}
		}
		to.W.Reports[node] = rec
	}
}

func (to *Town) instance(node string, g *fleet.InstanceGoal) fleet.InstanceReport {
	r := fleet.InstanceReport{ID: g.ID, Group: g.Group, GroupID: g.GroupID, Kind: g.Kind, Addr: g.Addr, State: fleet.Running, SecretVersion: 1,
		Unit: fleet.UnitStatus{State: fleet.UnitActive}}
	switch {
	case g.Assigned == fleet.Held:
		r.State, r.Retired, r.Unit.State = fleet.Held, true, fleet.UnitInactive
	case g.Kind == fleet.KindSentinel:
		r.Sentinel = to.sentinel(node, g)
	default:
		r.Redis = &fleet.RedisReport{Role: fleet.RoleReplica, ReplID: assesstest.ReplID, Master: assesstest.Server(to.Master), Link: "up",
			ReplicaPriority: 100, ReadOnly: true, PasswordOK: true, MasterAuthOK: true}
		if node == to.Master {
			r.Redis.Role, r.Redis.Master, r.Redis.Link = fleet.RoleMaster, fleet.Addr{}, ""
		}
		for _, m := range g.Servers {
			if m.Node != node {
				r.Redis.Peers = append(r.Redis.Peers, fleet.PeerProbe{Addr: m.Addr})
				if node == to.Master && to.Runs(m.Node) {
					r.Redis.Replicas = append(r.Redis.Replicas, m.Addr)
				}
			}
		}
	}
	return r
}

// at returns a sentinel's key in Known and Forgot. For the default group, it is the node name.
func at(node, group string) string {
	if group == assesstest.Group {
		return node
	}
	return node + " " + group
}

func (to *Town) sentinel(node string, g *fleet.InstanceGoal) *fleet.SentinelReport {
	here := at(node, g.Group)
	if g.Forget != "" && to.Forgot[here] != g.Forget {
		to.Forgot[here], to.Known[here] = g.Forget, nil
		to.Resets = append(to.Resets, Reset{node, to.Now})
	}
	for other := range to.W.Goals {
		if other != node && to.Runs(other) && !slices.Contains(to.Known[here], other) {
			to.Known[here] = append(to.Known[here], other)
		}
	}
	s := &fleet.SentinelReport{MyID: sentinel.ID(g.GroupID, node), Monitored: []string{g.Monitor.MasterName}, PasswordOK: true,
		Master: assesstest.Server(to.Master), MasterFlags: "master", Quorum: g.Monitor.Quorum, Forgot: to.Forgot[here]}
	if node != to.Master && !slices.Contains(to.Known[here], to.Master) {
		to.t.Fatalf("the sentinel on %s does not know the master", node)
	}
	for _, other := range append([]string{node}, to.Known[here]...) {
		seen := fleet.SeenInstance{Addr: assesstest.Server(other), Flags: "slave", Reached: true, Promotable: true, Priority: 100}
		peer := fleet.SeenInstance{Addr: assesstest.SentinelAddr(other), ID: sentinel.ID(g.GroupID, other), Flags: "sentinel", Reached: true}
		if !to.Runs(other) {
			seen.Flags, seen.Promotable, peer.Flags = "s_down,slave,disconnected", false, "s_down,sentinel,disconnected"
		}
		if other != to.Master {
			s.Replicas = append(s.Replicas, seen)
		}
		if other != node {
			s.Peers = append(s.Peers, peer)
		}
	}
	return s
}

// Until calls Pass until ok is true, and fails the test after the given number of passes.
func (to *Town) Until(what string, passes int, ok func() bool) {
	to.t.Helper()
	for range passes {
		if ok() {
			return
		}
		to.Pass()
	}
	for _, r := range to.W.Requests {
		to.t.Logf("%s: %s", r.ID, kinds.All().InWords(r))
	}
	a := assess.Group(to.W, assesstest.Group)
	to.t.Fatalf("%s: not within %d passes; the group is %s: %s", what, passes, a.State, a.Reason)
}

// Done reports whether all operations have finished.
func (to *Town) Done() bool { return len(operation.Open(to.W)) == 0 }

// Next returns the next operation step.
func (to *Town) Next(o operation.Options) (operation.Step, bool) {
	to.t.Helper()
	before := to.records()
	s, due := kinds.All().Next(to.W, o)
	to.unchanged(before, "an operation")
	return s, due
}

// Take applies a step's operation and group records.
func (to *Town) Take(s operation.Step) {
	for _, r := range s.Requests {
		to.W.Requests[r.ID] = r
	}
	for _, g := range s.Groups {
		to.W.Groups[g.Name] = g
	}
}

// OnEachGoal edits every instance goal on nodes, or on all nodes if none is given.
func (to *Town) OnEachGoal(edit func(*fleet.InstanceGoal), nodes ...string) {
	for node, goal := range to.W.Goals {
		if len(nodes) > 0 && !slices.Contains(nodes, node) {
			continue
		}
		for i := range goal.Instances {
			edit(&goal.Instances[i])
		}
	}
}

// Besides adds an instance of another group to n1's goal and report.
func (to *Town) Besides(g fleet.InstanceGoal) {
	goal := to.W.Goals["n1"]
	goal.Instances = append(slices.Clone(goal.Instances), g)
	to.W.Goals["n1"] = goal
	assesstest.Edit(to.W, "n1", func(r *fleet.ReportRecord) {
		r.Report.Instances = append(slices.Clone(r.Report.Instances), fleet.InstanceReport{ID: g.ID, Group: g.Group, GroupID: g.GroupID,
			Kind: g.Kind, State: fleet.Running, Redis: &fleet.RedisReport{Role: fleet.RoleMaster}, Dataset: &fleet.Dataset{Present: true}})
	})
}
