package rollout_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/operationtest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

const (
	soak     = 20 * time.Second
	deadline = time.Minute
	// startTakes is the downtime of a restart.
	startTakes = 2 * time.Second
	// fatal is a directive that keeps a server from starting.
	fatal = "fatal"
)

// fixture simulates agents that restart servers according to their goals. All masters are on one node,
// except those of stuck groups.
type fixture struct {
	*operationtest.Fleet
	t       *testing.T
	servers map[string]*server
	// starts logs restarts as "group node", and moves logs the source node of each switchover.
	starts, moves []string
	movedAt       []time.Time
	// mostDown and mostActive are the peak counts of stopped servers and groups in progress.
	mostDown, mostActive int
	// edit modifies each server's report. refuse, if set, is the result of every switchover.
	edit   func(at string, r *fleet.InstanceReport)
	refuse operation.Done
	moved  map[string]*operation.Done
	ids    int
	// stuck lists groups whose switchovers are refused, leaving the master on n1.
	stuck []string
	// forced lists the further checks that switchovers must ignore.
	forced   []string
	comparer comparer
}

type server struct {
	restarted, settings, starts int
	since                       time.Time
}

func newFixture(t *testing.T, more ...string) *fixture {
	t.Helper()
	f := &fixture{Fleet: operationtest.New(t, fleet.Sentinel, 3), t: t, servers: map[string]*server{}, moved: map[string]*operation.Done{}}
	for _, name := range more {
		g, rec := f.W.Spec.Spec.Groups[0], f.W.Groups[assesstest.Group]
		g.Name, g.Sentinel.MasterName, rec.Name, rec.ID = name, name, name, "id-"+name
		f.W.Spec.Spec.Groups, f.W.Groups[name] = append(f.W.Spec.Spec.Groups, g), rec
	}
	f.pass()
	f.pass()
	return f
}

func (f *fixture) id() string {
	f.ids++
	return fmt.Sprintf("r%03d", f.ids)
}

// ask requests a rollout of config to groups (default all) and returns its ID.
func (f *fixture) ask(config fleet.Directives, edit func(*fleet.Rollout), groups ...string) string {
	all := len(groups) == 0
	for i, g := range f.W.Spec.Spec.Groups {
		if all {
			groups = append(groups, g.Name)
		}
		if slices.Contains(groups, g.Name) {
			f.W.Spec.Spec.Groups[i].Config = config
		}
	}
	op := operation.New(f.id(), "test", f.Now, fleet.OperationRollout, groups)
	op.Rollout = fleet.Rollout{Soak: fleet.Duration(soak), Deadline: fleet.Duration(deadline), MaxUnavailable: 2}
	if edit != nil {
		edit(&op.Rollout)
	}
	f.W.Operations[op.ID] = op
	return op.ID
}

// pass simulates one second of the coordinator and agents.
func (f *fixture) pass() {
	f.Now = f.Now.Add(time.Second)
	f.W.Now = f.Now
	for steps := 0; ; steps++ {
		if steps == 400 {
			f.t.Fatalf("the coordinator does not settle within %d steps", steps)
		}
		if f.Plan() {
			continue
		}
		s, due := f.Next(operation.Options{ID: f.id, Compared: f.compared, Known: func(string) time.Duration { return 0 },
			Job: func(op fleet.Operation) (*operation.Done, bool) { return f.moved[op.ID], false }})
		if !due {
			break
		}
		f.Take(s)
		f.Events = append(f.Events, s.Events...)
		if s.Job != nil && s.Job.Task == operation.TaskCompare {
			f.compare(s.Job.Comparison)
		} else if s.Job != nil {
			f.move(*s.Job)
		}
	}
	active := 0
	for _, g := range f.W.Groups {
		if g.Settings != nil && g.Settings.Rolling != nil && !g.Settings.Rolling.Parked {
			active++
		}
	}
	f.mostActive = max(f.mostActive, active)
	f.report()
	f.agents()
}

func (f *fixture) report() {
	master, onFirst := f.Master, map[string][]fleet.InstanceReport{}
	if len(f.stuck) > 0 {
		f.Master = "n1"
		f.Report()
		for node, r := range f.W.Reports {
			onFirst[node] = r.Report.Instances
		}
	}
	f.Master = master
	f.Report()
	for node, instances := range onFirst {
		for i, r := range instances {
			if slices.Contains(f.stuck, r.Group) {
				f.W.Reports[node].Report.Instances[i] = r
			}
		}
	}
}

func (f *fixture) move(m operation.Job) {
	if !slices.Equal(m.For.Force, append([]string{"drift", "no-return"}, f.forced...)) {
		f.t.Errorf("a failover passes over %q", m.For.Force)
	}
	f.moves, f.movedAt = append(f.moves, m.For.Node), append(f.movedAt, f.Now)
	if slices.Contains(f.stuck, m.For.Groups[0]) {
		f.moved[m.For.ID] = &operation.Done{Err: "stuck"}
	} else if f.moved[m.For.ID] = &f.refuse; f.refuse.Err == "" {
		f.moved[m.For.ID] = &operation.Done{}
		if m.For.Node == f.Master {
			f.Master = map[string]string{"n1": "n2", "n2": "n1", "n3": "n1"}[m.For.Node]
		}
	}
}

func (f *fixture) agents() {
	down := map[string]int{}
	for _, node := range []string{"n1", "n2", "n3"} {
		for _, g := range f.W.Goals[node].Instances {
			report := f.W.Reports[node].Report
			if r := report.Instance(g.ID); g.Kind == fleet.KindRedis && !f.Dead[node] && !f.serves(node, g, r) {
				down[g.Group]++
				down[""]++
			}
			if down[g.Group] > 1 {
				f.t.Fatalf("two servers of %s are down after the starts %q", g.Group, f.starts)
			}
		}
	}
	f.mostDown = max(f.mostDown, down[""])
}

func (f *fixture) serves(node string, g fleet.InstanceGoal, r *fleet.InstanceReport) bool {
	at := g.Group + " " + node
	if f.servers[at] == nil {
		f.servers[at] = &server{}
	}
	s := f.servers[at]
	if g.Restart > s.restarted && r.Redis.Role != fleet.RoleMaster && !f.unresponsive(at) {
		s.restarted, s.since, s.starts, f.starts = g.Restart, f.Now, s.starts+1, append(f.starts, at)
	}
	r.Unit.Invocation = fmt.Sprint(s.starts)
	switch {
	case f.Now.Sub(s.since) < startTakes:
		r.State, r.Redis = fleet.Held, nil
	case s.restarted == g.Restart && len(g.Config[fatal]) > 0 && slices.Contains(g.Config[fatal], g.Group):
		r.State, r.Redis, r.Reason = fleet.Held, nil, fleet.EndsAtStart+", and so on"
	default:
		if s.restarted == g.Restart {
			s.settings = g.Settings
		}
		if g.AwaitsModules > s.restarted && !f.unresponsive(at) {
			r.Redis.AwaitsModules, r.Redis.ReplicaPriority = true, 0
		}
		if r.Redis.Settings = s.settings; g.Measure {
			r.Redis.Measurements = &fleet.Measurements{Used: 400 << 20, FreeMemory: 100 << 20, FreeDisk: 400 << 20}
		}
	}
	if f.edit != nil && r.Redis != nil {
		f.edit(at, r)
	}
	return r.Redis != nil
}

// unresponsive reports whether the agent ignores the server's goal.
func (f *fixture) unresponsive(at string) bool { return f.Dead["the ear of "+at] }

func (f *fixture) until(what string, ok func() bool) {
	f.t.Helper()
	for range 400 {
		if ok() {
			return
		}
		f.pass()
	}
	f.t.Fatalf("%s: not within 400 s; started %q; the requests are %+v", what, f.starts, f.W.Operations)
}

func (f *fixture) wait(d time.Duration) {
	for range d / time.Second {
		f.pass()
	}
}

func (f *fixture) phase(id string, phase fleet.OperationPhase) {
	f.t.Helper()
	f.until(string(phase), func() bool { return f.W.Operations[id].Phase == phase })
}

// halts waits for a halt that mentions why, and returns the elapsed time.
func (f *fixture) halts(id, why string) time.Duration {
	f.t.Helper()
	began := f.Now
	f.until("a halt", func() bool { return f.W.Operations[id].Halted })
	if got := f.W.Operations[id].Waits; !strings.Contains(got, why) {
		f.t.Fatalf("%s; want %q in it", got, why)
	}
	return f.Now.Sub(began)
}

func (f *fixture) resume(id string) {
	f.t.Helper()
	op, err := operation.Resume(f.W.Operations[id])
	errtest.Must(f.t, err)
	f.W.Operations[id] = op
}

func (f *fixture) started(want ...string) {
	f.t.Helper()
	if !slices.Equal(f.starts, want) {
		f.t.Fatalf("started %q, want %q", f.starts, want)
	}
}

func (f *fixture) reports(id, want string) {
	f.t.Helper()
	if op := f.W.Operations[id]; op.Waits+op.Outcome != want {
		f.t.Errorf("got %q, want %q", op.Waits+op.Outcome, want)
	}
}
