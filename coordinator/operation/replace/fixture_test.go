package replace_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/coordinator/operation/operationtest"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology/sentinel"
)

// fixture extends operationtest.Fleet with server-only and sentinel-only nodes, and with switchovers.
type fixture struct {
	*operationtest.Fleet
	t *testing.T
	// stuck lists instances that fail to start.
	stuck map[fleet.Addr]bool
	// knows lists the addresses that each sentinel has discovered, by "node group".
	knows map[string][]fleet.Addr
	// after edits the reports of each pass.
	after func()
	// moved is the result of a switchover. If nil, the first replica is promoted.
	moved *operation.Done
	moves int
}

// newFixture returns a fleet of at least five nodes, with a group on the first nodes.
func newFixture(t *testing.T, topology fleet.Topology, nodes int) *fixture {
	f := &fixture{Fleet: operationtest.New(t, topology, nodes), t: t, stuck: map[fleet.Addr]bool{}, knows: map[string][]fleet.Addr{}}
	for i := nodes + 1; i <= 5; i++ {
		f.Join(fmt.Sprint("n", i))
	}
	f.report()
	return f
}

// on returns a group spec for node lists such as "n1 n2 n3".
func on(servers, sentinels string, edits ...func(*fleet.GroupSpec)) fleet.GroupSpec {
	g := fleet.GroupSpec{Name: at.Group, Nodes: strings.Fields(servers), Topology: fleet.Replication}
	if sentinels != "" {
		g.Topology, g.Sentinel.Nodes = fleet.Sentinel, strings.Fields(sentinels)
	}
	for _, edit := range edits {
		edit(&g)
	}
	return fleet.Spec{Fleet: fleet.FleetSpec{Name: at.Fleet}, Groups: []fleet.GroupSpec{g}}.WithDefaults().Groups[0]
}

// apply simulates `redfleet apply` and returns the operation ID.
func (f *fixture) apply(groups ...fleet.GroupSpec) string {
	op := operation.New(f.id(), "test", f.Now, fleet.OperationReshape, nil)
	rec := *f.W.Spec
	rec.Spec.Groups = slices.Clone(rec.Spec.Groups)
	for _, g := range groups {
		op.Groups = append(op.Groups, g.Name)
		rec.Spec.Groups[slices.IndexFunc(rec.Spec.Groups, func(was fleet.GroupSpec) bool { return was.Name == g.Name })] = g
	}
	f.W.Operations[op.ID], f.W.Spec = operation.Upon(*f.W.Spec, rec, op), &rec
	return op.ID
}

// another adds a group like the first.
func (f *fixture) another(name string) func(*fleet.GroupSpec) {
	g, rec := f.W.Spec.Spec.Groups[0], f.W.Groups[at.Group]
	g.Name, rec.Name, rec.ID = name, name, "id-"+name
	f.W.Spec.Spec.Groups, f.W.Groups[name] = append(f.W.Spec.Spec.Groups, g), rec
	f.run(2)
	return func(other *fleet.GroupSpec) {
		other.Name, other.Service, other.Sentinel.MasterName = name, g.Service, at.Group
	}
}

func (f *fixture) id() string { return fmt.Sprintf("r%02d", len(f.W.Operations)) }

func (f *fixture) is() fleet.GroupSpec { return plan.DeployedSpecs(f.W)[at.Group] }

// step applies and returns the next step.
func (f *fixture) step() operation.Step {
	s, _ := f.Next(operation.Options{ID: f.id, Gap: time.Second, Known: func(string) time.Duration { return time.Second }, Job: func(op fleet.Operation) (*operation.Done, bool) {
		if request := f.W.Operations[op.ID]; operation.Begun(request) {
			return f.move(), false
		}
		return nil, false
	}})
	f.Take(s)
	f.Events = append(f.Events, s.Events...)
	return s
}

func (f *fixture) move() *operation.Done {
	if f.moves++; f.moved != nil {
		return f.moved
	}
	f.Master = slices.DeleteFunc(f.is().Nodes, func(node string) bool { return node == f.Master })[0]
	return &operation.Done{}
}

// run simulates passes of one second each.
func (f *fixture) run(passes int) {
	for range passes {
		f.Now = f.Now.Add(time.Second)
		if f.W.Now = f.Now; !f.Plan() {
			f.step()
		}
		f.report()
	}
}

func (f *fixture) until(what string, ok func() bool) {
	f.t.Helper()
	for i := 0; !ok(); i++ {
		if f.run(1); i == 80 {
			f.t.Fatalf("%s: it does not come to that: %s\n%s", what, kinds.All().DescribeProgress(f.W.Operations["r00"]), f.trace())
		}
	}
}

// waits runs until the operation waits for why, and checks that it stays blocked.
func (f *fixture) waits(id, why string) {
	f.t.Helper()
	f.until(why, func() bool { return strings.HasSuffix(f.W.Operations[id].Waits, why) })
	reported := len(f.Events)
	if f.run(2); len(f.Events) > reported || !strings.HasSuffix(f.W.Operations[id].Waits, why) {
		f.t.Fatalf("it went on after %q: %+v\n%s", why, f.W.Operations[id], f.trace())
	}
}

// becomes runs all operations to completion and checks that the group matches want.
func (f *fixture) becomes(want fleet.GroupSpec) {
	f.t.Helper()
	f.until("done", f.Done)
	if m := f.W.Groups[at.Group].Members; !f.is().SameShape(want) || m.Joining != nil || m.Forget != nil || f.W.Groups[at.Group].Topology != want.Topology {
		f.t.Fatalf("the group is %+v, with %+v\n%s", f.is(), m, f.trace())
	}
}

// trace returns the events, one per line.
func (f *fixture) trace() string {
	var b strings.Builder
	for _, e := range f.Events {
		b.WriteString(strings.TrimPrefix(e.What, "group main: ") + "\n")
	}
	return b.String()
}

func (f *fixture) runs(group string, addr fleet.Addr) bool {
	node := "n" + addr.Host[len("10.0.0."):]
	return !f.Dead[node] && !f.stuck[addr] && slices.ContainsFunc(f.W.Goals[node].Instances, func(g fleet.InstanceGoal) bool {
		return g.Group == group && g.Addr == addr && g.Assigned == fleet.Running && (g.Kind == fleet.KindRedis || g.Joining == nil || !g.Joining.Await)
	})
}

func (f *fixture) report() {
	for node, goal := range f.W.Goals {
		at.Edit(f.W, node, func(rec *fleet.ReportRecord) {
			if rec.Alive = !f.Dead[node]; rec.Alive {
				rec.Report.Instances, rec.Report.FleetID, rec.Report.Epoch, rec.Report.At = nil, goal.FleetID, goal.Epoch, f.Now
				for _, g := range goal.Instances {
					rec.Report.Instances = append(rec.Report.Instances, f.instance(node, g))
				}
			}
		})
	}
	if f.after != nil {
		f.after()
	}
}

func (f *fixture) instance(node string, g fleet.InstanceGoal) fleet.InstanceReport {
	r := fleet.InstanceReport{ID: g.ID, Group: g.Group, GroupID: g.GroupID, Kind: g.Kind, Addr: g.Addr, State: fleet.Running, SecretVersion: 1,
		Unit: fleet.UnitStatus{State: fleet.UnitActive}}
	switch {
	case g.Assigned == fleet.Held:
		r.State, r.Retired, r.Unit.State = fleet.Held, true, fleet.UnitInactive
	case !f.runs(g.Group, g.Addr):
		r.State, r.Reason, r.Unit.State = fleet.Prepared, "it is stuck", fleet.UnitInactive
	case g.Kind == fleet.KindSentinel:
		r.Sentinel = f.sentinel(node, g)
	default:
		r.Redis = &fleet.RedisReport{Role: fleet.RoleReplica, ReplID: at.ReplID, Master: at.Server(f.Master), Link: "up",
			ReplicaPriority: 100, ReadOnly: true, PasswordOK: true, MasterAuthOK: true}
		if node == f.Master {
			r.Redis.Role, r.Redis.Master, r.Redis.Link = fleet.RoleMaster, fleet.Addr{}, ""
		}
		for _, m := range g.Servers {
			if m.Node == node {
				continue
			}
			if r.Redis.Peers = append(r.Redis.Peers, fleet.PeerProbe{Addr: m.Addr}); node == f.Master && f.runs(g.Group, m.Addr) {
				r.Redis.Replicas = append(r.Redis.Replicas, m.Addr)
			}
		}
	}
	return r
}

func (f *fixture) sentinel(node string, g fleet.InstanceGoal) *fleet.SentinelReport {
	here := node + " " + g.Group
	if g.Forget != "" && f.Forgot[here] != g.Forget {
		f.Forgot[here], f.knows[here] = g.Forget, nil
	}
	for _, m := range slices.Concat(g.Servers, g.Sentinels) {
		if m.Addr != g.Addr && f.runs(g.Group, m.Addr) && !slices.Contains(f.knows[here], m.Addr) {
			f.knows[here] = append(f.knows[here], m.Addr)
		}
	}
	s := &fleet.SentinelReport{MyID: sentinel.ID(g.GroupID, node), Monitored: []string{g.Monitor.MasterName}, PasswordOK: true,
		Master: at.Server(f.Master), MasterFlags: "master", Quorum: g.Monitor.Quorum, Forgot: f.Forgot[here], Change: g.Change}
	for _, addr := range f.knows[here] {
		seen := fleet.SeenInstance{Addr: addr, Reached: true}
		up := f.runs(g.Group, addr)
		if !up {
			seen.Flags = "s_down,disconnected"
		}
		if addr.Port == fleet.DefaultSentinelPort {
			seen.ID = sentinel.ID(g.GroupID, "n"+addr.Host[len("10.0.0."):])
			s.Peers = append(s.Peers, seen)
		} else if addr != s.Master {
			seen.Promotable, seen.Priority = up, 100
			s.Replicas = append(s.Replicas, seen)
		}
	}
	return s
}
