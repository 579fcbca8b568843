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

// village extends Town with server-only and sentinel-only nodes, and with switchovers.
type village struct {
	*operationtest.Town
	t *testing.T
	// stuck lists instances that fail to start.
	stuck map[fleet.Addr]bool
	// knows lists the addresses that each sentinel has discovered, by "node group".
	knows map[string][]fleet.Addr
	// after edits the reports of each pass.
	after func()
	// moved is the result of a switchover. If nil, the first replica is promoted.
	moved *operation.Moved
	moves int
}

// newVillage returns a fleet of at least five nodes, with a group on the first nodes.
func newVillage(t *testing.T, topology fleet.Topology, nodes int) *village {
	v := &village{Town: operationtest.New(t, topology, nodes), t: t, stuck: map[fleet.Addr]bool{}, knows: map[string][]fleet.Addr{}}
	for i := nodes + 1; i <= 5; i++ {
		v.Join(fmt.Sprint("n", i))
	}
	v.report()
	return v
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
func (v *village) apply(groups ...fleet.GroupSpec) string {
	r := operation.New(v.id(), "test", v.Now, fleet.OperationReshape, nil)
	rec := *v.W.Spec
	rec.Spec.Groups = slices.Clone(rec.Spec.Groups)
	for _, g := range groups {
		r.Groups = append(r.Groups, g.Name)
		rec.Spec.Groups[slices.IndexFunc(rec.Spec.Groups, func(was fleet.GroupSpec) bool { return was.Name == g.Name })] = g
	}
	v.W.Requests[r.ID], v.W.Spec = operation.Upon(*v.W.Spec, rec, r), &rec
	return r.ID
}

// another adds a group like the first.
func (v *village) another(name string) func(*fleet.GroupSpec) {
	g, rec := v.W.Spec.Spec.Groups[0], v.W.Groups[at.Group]
	g.Name, rec.Name, rec.ID = name, name, "id-"+name
	v.W.Spec.Spec.Groups, v.W.Groups[name] = append(v.W.Spec.Spec.Groups, g), rec
	v.run(2)
	return func(other *fleet.GroupSpec) {
		other.Name, other.Service, other.Sentinel.MasterName = name, g.Service, at.Group
	}
}

func (v *village) id() string { return fmt.Sprintf("r%02d", len(v.W.Requests)) }

func (v *village) is() fleet.GroupSpec { return plan.Made(v.W)[at.Group] }

// step applies and returns the next step.
func (v *village) step() operation.Step {
	s, _ := v.Next(operation.Options{ID: v.id, Gap: time.Second, Known: func(string) time.Duration { return time.Second }, Moved: func(id string) (*operation.Moved, bool) {
		if r := v.W.Requests[id]; operation.Begun(r) {
			return v.move(), false
		}
		return nil, false
	}})
	v.Take(s)
	v.Told = append(v.Told, s.Events...)
	return s
}

func (v *village) move() *operation.Moved {
	if v.moves++; v.moved != nil {
		return v.moved
	}
	v.Master = slices.DeleteFunc(v.is().Nodes, func(node string) bool { return node == v.Master })[0]
	return &operation.Moved{Over: true}
}

// run simulates passes of one second each.
func (v *village) run(passes int) {
	for range passes {
		v.Now = v.Now.Add(time.Second)
		if v.W.Now = v.Now; !v.Plan() {
			v.step()
		}
		v.report()
	}
}

func (v *village) until(what string, ok func() bool) {
	v.t.Helper()
	for i := 0; !ok(); i++ {
		if v.run(1); i == 80 {
			v.t.Fatalf("%s: it does not come to that: %s\n%s", what, kinds.All().InWords(v.W.Requests["r00"]), v.story())
		}
	}
}

// waits runs until the operation waits for why, and checks that it stays blocked.
func (v *village) waits(id, why string) {
	v.t.Helper()
	v.until(why, func() bool { return strings.HasSuffix(v.W.Requests[id].Waits, why) })
	told := len(v.Told)
	if v.run(2); len(v.Told) > told || !strings.HasSuffix(v.W.Requests[id].Waits, why) {
		v.t.Fatalf("it went on after %q: %+v\n%s", why, v.W.Requests[id], v.story())
	}
}

// becomes runs all operations to completion and checks that the group matches want.
func (v *village) becomes(want fleet.GroupSpec) {
	v.t.Helper()
	v.until("done", v.Done)
	if m := v.W.Groups[at.Group].Members; !v.is().SameShape(want) || m.Joining != nil || m.Forget != nil || v.W.Groups[at.Group].Topology != want.Topology {
		v.t.Fatalf("the group is %+v, with %+v\n%s", v.is(), m, v.story())
	}
}

// story returns the events, one per line.
func (v *village) story() string {
	var b strings.Builder
	for _, e := range v.Told {
		b.WriteString(strings.TrimPrefix(e.What, "group main: ") + "\n")
	}
	return b.String()
}

func (v *village) runs(group string, addr fleet.Addr) bool {
	node := "n" + addr.Host[len("10.0.0."):]
	return !v.Dead[node] && !v.stuck[addr] && slices.ContainsFunc(v.W.Goals[node].Instances, func(g fleet.InstanceGoal) bool {
		return g.Group == group && g.Addr == addr && g.Assigned == fleet.Running && (g.Kind == fleet.KindRedis || g.Joining == nil || !g.Joining.Await)
	})
}

func (v *village) report() {
	for node, goal := range v.W.Goals {
		at.Edit(v.W, node, func(rec *fleet.ReportRecord) {
			if rec.Alive = !v.Dead[node]; rec.Alive {
				rec.Report.Instances, rec.Report.FleetID, rec.Report.Epoch, rec.Report.At = nil, goal.FleetID, goal.Epoch, v.Now
				for _, g := range goal.Instances {
					rec.Report.Instances = append(rec.Report.Instances, v.instance(node, g))
				}
			}
		})
	}
	if v.after != nil {
		v.after()
	}
}

func (v *village) instance(node string, g fleet.InstanceGoal) fleet.InstanceReport {
	r := fleet.InstanceReport{ID: g.ID, Group: g.Group, GroupID: g.GroupID, Kind: g.Kind, Addr: g.Addr, State: fleet.Running, SecretVersion: 1,
		Unit: fleet.UnitStatus{State: fleet.UnitActive}}
	switch {
	case g.Assigned == fleet.Held:
		r.State, r.Retired, r.Unit.State = fleet.Held, true, fleet.UnitInactive
	case !v.runs(g.Group, g.Addr):
		r.State, r.Reason, r.Unit.State = fleet.Prepared, "it is stuck", fleet.UnitInactive
	case g.Kind == fleet.KindSentinel:
		r.Sentinel = v.sentinel(node, g)
	default:
		r.Redis = &fleet.RedisReport{Role: fleet.RoleReplica, ReplID: at.ReplID, Master: at.Server(v.Master), Link: "up",
			ReplicaPriority: 100, ReadOnly: true, PasswordOK: true, MasterAuthOK: true}
		if node == v.Master {
			r.Redis.Role, r.Redis.Master, r.Redis.Link = fleet.RoleMaster, fleet.Addr{}, ""
		}
		for _, m := range g.Servers {
			if m.Node == node {
				continue
			}
			if r.Redis.Peers = append(r.Redis.Peers, fleet.PeerProbe{Addr: m.Addr}); node == v.Master && v.runs(g.Group, m.Addr) {
				r.Redis.Replicas = append(r.Redis.Replicas, m.Addr)
			}
		}
	}
	return r
}

func (v *village) sentinel(node string, g fleet.InstanceGoal) *fleet.SentinelReport {
	here := node + " " + g.Group
	if g.Forget != "" && v.Forgot[here] != g.Forget {
		v.Forgot[here], v.knows[here] = g.Forget, nil
	}
	for _, m := range slices.Concat(g.Servers, g.Sentinels) {
		if m.Addr != g.Addr && v.runs(g.Group, m.Addr) && !slices.Contains(v.knows[here], m.Addr) {
			v.knows[here] = append(v.knows[here], m.Addr)
		}
	}
	s := &fleet.SentinelReport{MyID: sentinel.ID(g.GroupID, node), Monitored: []string{g.Monitor.MasterName}, PasswordOK: true,
		Master: at.Server(v.Master), MasterFlags: "master", Quorum: g.Monitor.Quorum, Forgot: v.Forgot[here], Change: g.Change}
	for _, addr := range v.knows[here] {
		seen := fleet.SeenInstance{Addr: addr, Reached: true}
		up := v.runs(g.Group, addr)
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
