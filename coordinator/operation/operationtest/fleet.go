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
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// Fleet is a simulated fleet whose live agents follow their goals. Servers and sentinels exist only
// as reports.
type Fleet struct {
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
	// Events collects the operations' events.
	Events []fleet.Event
}

// Reset is one SENTINEL RESET.
type Reset struct {
	Node string
	At   time.Time
}

// New returns a Fleet with one serving group.
func New(t *testing.T, topology fleet.Topology, nodes int) *Fleet {
	t.Helper()
	f := &Fleet{t: t, W: assesstest.Healthy(topology, nodes), Dead: map[string]bool{}, Known: map[string][]string{},
		Forgot: map[string]string{}, Master: "n1", Now: assesstest.Now(), seen: map[string]time.Time{}}
	f.W.Operations, f.W.Services = map[string]fleet.Operation{}, nil
	for i := range nodes {
		node := fmt.Sprintf("n%d", i+1)
		for j := range nodes {
			if j != i {
				f.Known[node] = append(f.Known[node], fmt.Sprintf("n%d", j+1))
			}
		}
	}
	f.Plan()
	f.Report()
	return f
}

// Join adds a reporting node.
func (f *Fleet) Join(node string) {
	r := f.W.Reports["n1"].Report
	r.Node, r.Address, r.MachineID, r.Instances, r.FleetID, r.Epoch = node, assesstest.Address(node), "machine-"+node, nil, "", 0
	f.W.Reports[node] = fleet.ReportRecord{Report: r, Alive: true}
}

// Ask writes the same records as `redfleet node remove`.
func (f *Fleet) Ask(node, with string) replace.Plan {
	f.t.Helper()
	p := replace.Replace(f.W, node, with)
	if len(p.Refused) > 0 {
		f.t.Fatalf("refused: %v", p.Refused)
	}
	op := replace.New(fmt.Sprintf("r%d", len(f.W.Operations)), "test", f.Now, p)
	f.W.Operations[op.ID] = op
	rec := replace.NewSpec(*f.W.Spec, p)
	f.W.Spec = &rec
	return p
}

// Pass advances time by a second and runs the coordinator and agents once.
func (f *Fleet) Pass() {
	f.Now = f.Now.Add(time.Second)
	f.W.Now = f.Now
	if !f.Plan() {
		for _, g := range f.W.Groups {
			if g.Members != nil && g.Members.Forget != nil && f.seen[g.Members.Forget.Token].IsZero() {
				f.seen[g.Members.Forget.Token] = f.Now
			}
		}
		s, _ := f.Next(operation.Options{Known: func(token string) time.Duration { return f.Now.Sub(f.seen[token]) }})
		f.Largest = max(f.Largest, len(s.Operations)+len(s.Groups)+len(s.Events))
		f.Most, f.Events = max(f.Most, len(s.Groups)), append(f.Events, s.Events...)
		for _, op := range s.Operations {
			f.W.Operations[op.ID] = op
		}
		for _, g := range s.Groups {
			f.W.Groups[g.Name] = g
		}
	}
	f.Report()
}

// Plan applies the next plan and reports whether there was one.
func (f *Fleet) Plan() bool {
	before := f.records()
	p := plan.Next(f.W, func() string { return "new" })
	f.unchanged(before, "a plan")
	for _, g := range p.Update {
		f.W.Groups[g.Name] = g
	}
	for _, g := range p.Goals {
		f.W.Goals[g.Node] = g
		f.W.Control = &fleet.Control{Format: fleet.Format, FleetID: assesstest.FleetID, Committed: p.Epoch}
	}
	return !p.Empty()
}

// records returns the state as JSON.
func (f *Fleet) records() string {
	f.t.Helper()
	b, err := json.Marshal(f.W)
	errtest.Must(f.t, err)
	return string(b)
}

// unchanged fails the test if the records were modified in place. The coordinator reuses them
// between passes.
func (f *Fleet) unchanged(before, who string) {
	f.t.Helper()
	if now := f.records(); now != before {
		f.t.Fatalf("%s changed the records that it was given:\n%s\n%s", who, before, now)
	}
}

// Runs reports whether node is alive and assigned a running instance.
func (f *Fleet) Runs(node string) bool {
	return !f.Dead[node] && slices.ContainsFunc(f.W.Goals[node].Instances, func(g fleet.InstanceGoal) bool { return g.Assigned == fleet.Running })
}

// Report updates the live nodes' reports to match their goals.
func (f *Fleet) Report() {
	for node, goal := range f.W.Goals {
		rec := f.W.Reports[node]
		if rec.Alive = !f.Dead[node]; rec.Alive {
			rec.Report.Instances, rec.Report.FleetID, rec.Report.Epoch, rec.Report.At = nil, goal.FleetID, goal.Epoch, f.Now
			for i := range goal.Instances {
				rec.Report.Instances = append(rec.Report.Instances, f.instance(node, &goal.Instances[i]))
			}
		}
		f.W.Reports[node] = rec
	}
}

func (f *Fleet) instance(node string, g *fleet.InstanceGoal) fleet.InstanceReport {
	r := fleet.InstanceReport{ID: g.ID, Group: g.Group, GroupID: g.GroupID, Kind: g.Kind, Addr: g.Addr, State: fleet.Running, SecretVersion: 1,
		Unit: fleet.UnitStatus{State: fleet.UnitActive}}
	switch {
	case g.Assigned == fleet.Held:
		r.State, r.Retired, r.Unit.State = fleet.Held, true, fleet.UnitInactive
	case g.Kind == fleet.KindSentinel:
		r.Sentinel = f.sentinel(node, g)
	default:
		r.Redis = &fleet.RedisReport{Role: fleet.RoleReplica, ReplID: assesstest.ReplID, Master: assesstest.Server(f.Master), Link: "up",
			ReplicaPriority: 100, ReadOnly: true, PasswordOK: true, MasterAuthOK: true}
		if node == f.Master {
			r.Redis.Role, r.Redis.Master, r.Redis.Link = fleet.RoleMaster, fleet.Addr{}, ""
		}
		for _, m := range g.Servers {
			if m.Node != node {
				r.Redis.Peers = append(r.Redis.Peers, fleet.PeerProbe{Addr: m.Addr})
				if node == f.Master && f.Runs(m.Node) {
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

func (f *Fleet) sentinel(node string, g *fleet.InstanceGoal) *fleet.SentinelReport {
	here := at(node, g.Group)
	if g.Forget != "" && f.Forgot[here] != g.Forget {
		f.Forgot[here], f.Known[here] = g.Forget, nil
		f.Resets = append(f.Resets, Reset{node, f.Now})
	}
	for other := range f.W.Goals {
		if other != node && f.Runs(other) && !slices.Contains(f.Known[here], other) {
			f.Known[here] = append(f.Known[here], other)
		}
	}
	s := &fleet.SentinelReport{MyID: sentinel.ID(g.GroupID, node), Monitored: []string{g.Monitor.MasterName}, PasswordOK: true,
		Master: assesstest.Server(f.Master), MasterFlags: "master", Quorum: g.Monitor.Quorum, Forgot: f.Forgot[here]}
	if node != f.Master && !slices.Contains(f.Known[here], f.Master) {
		f.t.Fatalf("the sentinel on %s does not know the master", node)
	}
	for _, other := range append([]string{node}, f.Known[here]...) {
		seen := fleet.SeenInstance{Addr: assesstest.Server(other), Flags: "slave", Reached: true, Promotable: true, Priority: 100}
		peer := fleet.SeenInstance{Addr: assesstest.SentinelAddr(other), ID: sentinel.ID(g.GroupID, other), Flags: "sentinel", Reached: true}
		if !f.Runs(other) {
			seen.Flags, seen.Promotable, peer.Flags = "s_down,slave,disconnected", false, "s_down,sentinel,disconnected"
		}
		if other != f.Master {
			s.Replicas = append(s.Replicas, seen)
		}
		if other != node {
			s.Peers = append(s.Peers, peer)
		}
	}
	return s
}

// Until calls Pass until ok is true, and fails the test after the given number of passes.
func (f *Fleet) Until(what string, passes int, ok func() bool) {
	f.t.Helper()
	for range passes {
		if ok() {
			return
		}
		f.Pass()
	}
	for _, op := range f.W.Operations {
		f.t.Logf("%s: %s", op.ID, kinds.All().DescribeProgress(op))
	}
	a := assess.Group(f.W, assesstest.Group)
	f.t.Fatalf("%s: not within %d passes; the group is %s: %s", what, passes, a.State, a.Reason)
}

// Done reports whether all operations have finished.
func (f *Fleet) Done() bool { return len(operation.Open(f.W)) == 0 }

// Next returns the next operation step.
func (f *Fleet) Next(o operation.Options) (operation.Step, bool) {
	f.t.Helper()
	before := f.records()
	s, due := kinds.All().Next(f.W, o)
	f.unchanged(before, "an operation")
	return s, due
}

// Take applies a step's operation and group records.
func (f *Fleet) Take(s operation.Step) {
	for _, op := range s.Operations {
		f.W.Operations[op.ID] = op
	}
	for _, g := range s.Groups {
		f.W.Groups[g.Name] = g
	}
}

// OnEachGoal edits every instance goal on nodes, or on all nodes if none is given.
func (f *Fleet) OnEachGoal(edit func(*fleet.InstanceGoal), nodes ...string) {
	for node, goal := range f.W.Goals {
		if len(nodes) > 0 && !slices.Contains(nodes, node) {
			continue
		}
		for i := range goal.Instances {
			edit(&goal.Instances[i])
		}
	}
}

// Besides adds an instance of another group to n1's goal and report.
func (f *Fleet) Besides(g fleet.InstanceGoal) {
	goal := f.W.Goals["n1"]
	goal.Instances = append(slices.Clone(goal.Instances), g)
	f.W.Goals["n1"] = goal
	assesstest.Edit(f.W, "n1", func(r *fleet.ReportRecord) {
		r.Report.Instances = append(slices.Clone(r.Report.Instances), fleet.InstanceReport{ID: g.ID, Group: g.Group, GroupID: g.GroupID,
			Kind: g.Kind, State: fleet.Running, Redis: &fleet.RedisReport{Role: fleet.RoleMaster}, Dataset: &fleet.Dataset{Present: true}})
	})
}
