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
)

const (
	soak     = 20 * time.Second
	deadline = time.Minute
	// startTakes is the downtime of a restart.
	startTakes = 2 * time.Second
	// fatal is a directive that keeps a server from starting.
	fatal = "fatal"
)

// town simulates agents that restart servers according to their goals. All masters are on one node,
// except those of stuck groups.
type town struct {
	*operationtest.Town
	t       *testing.T
	servers map[string]*server
	// starts logs restarts as "group node", and moves logs the source node of each switchover.
	starts, moves []string
	movedAt       []time.Time
	// mostDown and mostActive are the peak counts of stopped servers and groups in progress.
	mostDown, mostActive int
	// edit modifies each server's report. refuse, if set, is the result of every switchover.
	edit   func(at string, r *fleet.InstanceReport)
	refuse operation.Moved
	moved  map[string]*operation.Moved
	ids    int
	// stuck lists groups whose switchovers are refused, leaving the master on n1.
	stuck []string
}

type server struct {
	restarted, settings, starts int
	since                       time.Time
}

func newTown(t *testing.T, more ...string) *town {
	t.Helper()
	to := &town{Town: operationtest.New(t, fleet.Sentinel, 3), t: t, servers: map[string]*server{}, moved: map[string]*operation.Moved{}}
	for _, name := range more {
		g, rec := to.W.Spec.Spec.Groups[0], to.W.Groups[assesstest.Group]
		g.Name, g.Sentinel.MasterName, rec.Name, rec.ID = name, name, name, "id-"+name
		to.W.Spec.Spec.Groups, to.W.Groups[name] = append(to.W.Spec.Spec.Groups, g), rec
	}
	to.pass()
	to.pass()
	return to
}

func (to *town) id() string {
	to.ids++
	return fmt.Sprintf("r%03d", to.ids)
}

// ask requests a rollout of config to groups (default all) and returns its ID.
func (to *town) ask(config fleet.Directives, edit func(*fleet.Rollout), groups ...string) string {
	all := len(groups) == 0
	for i, g := range to.W.Spec.Spec.Groups {
		if all {
			groups = append(groups, g.Name)
		}
		if slices.Contains(groups, g.Name) {
			to.W.Spec.Spec.Groups[i].Config = config
		}
	}
	r := operation.New(to.id(), "test", to.Now, fleet.OperationRollout, groups)
	r.Rollout = fleet.Rollout{Soak: fleet.Duration(soak), Deadline: fleet.Duration(deadline), MaxUnavailable: 2}
	if edit != nil {
		edit(&r.Rollout)
	}
	to.W.Requests[r.ID] = r
	return r.ID
}

// pass simulates one second of the coordinator and agents.
func (to *town) pass() {
	to.Now = to.Now.Add(time.Second)
	to.W.Now = to.Now
	for steps := 0; ; steps++ {
		if steps == 400 {
			to.t.Fatalf("the coordinator does not settle within %d steps", steps)
		}
		if to.Plan() {
			continue
		}
		s, due := to.Next(operation.Options{ID: to.id, Known: func(string) time.Duration { return 0 },
			Moved: func(id string) (*operation.Moved, bool) { return to.moved[id], false }})
		if !due {
			break
		}
		to.Take(s)
		to.Told = append(to.Told, s.Events...)
		if s.Move != nil {
			to.move(*s.Move)
		}
	}
	active := 0
	for _, g := range to.W.Groups {
		if g.Settings != nil && g.Settings.Rolling != nil && !g.Settings.Rolling.Parked {
			active++
		}
	}
	to.mostActive = max(to.mostActive, active)
	to.report()
	to.agents()
}

func (to *town) report() {
	master, onFirst := to.Master, map[string][]fleet.InstanceReport{}
	if len(to.stuck) > 0 {
		to.Master = "n1"
		to.Report()
		for node, r := range to.W.Reports {
			onFirst[node] = r.Report.Instances
		}
	}
	to.Master = master
	to.Report()
	for node, instances := range onFirst {
		for i, r := range instances {
			if slices.Contains(to.stuck, r.Group) {
				to.W.Reports[node].Report.Instances[i] = r
			}
		}
	}
}

func (to *town) move(m operation.Move) {
	if !slices.Equal(m.For.Force, []string{"drift", "no-return"}) {
		to.t.Errorf("a failover passes over %q", m.For.Force)
	}
	to.moves, to.movedAt = append(to.moves, m.From), append(to.movedAt, to.Now)
	if slices.Contains(to.stuck, m.Group) {
		to.moved[m.For.ID] = &operation.Moved{Over: true, Failed: true, Says: "stuck"}
	} else if to.moved[m.For.ID] = &to.refuse; !to.refuse.Over {
		to.moved[m.For.ID] = &operation.Moved{Over: true}
		if m.From == to.Master {
			to.Master = map[string]string{"n1": "n2", "n2": "n1", "n3": "n1"}[m.From]
		}
	}
}

func (to *town) agents() {
	down := map[string]int{}
	for _, node := range []string{"n1", "n2", "n3"} {
		for _, g := range to.W.Goals[node].Instances {
			report := to.W.Reports[node].Report
			if r := report.Instance(g.ID); g.Kind == fleet.KindRedis && !to.Dead[node] && !to.serves(node, g, r) {
				down[g.Group]++
				down[""]++
			}
			if down[g.Group] > 1 {
				to.t.Fatalf("two servers of %s are down after the starts %q", g.Group, to.starts)
			}
		}
	}
	to.mostDown = max(to.mostDown, down[""])
}

func (to *town) serves(node string, g fleet.InstanceGoal, r *fleet.InstanceReport) bool {
	at := g.Group + " " + node
	if to.servers[at] == nil {
		to.servers[at] = &server{}
	}
	s := to.servers[at]
	if g.Restart > s.restarted && r.Redis.Role != fleet.RoleMaster && !to.deaf(at) {
		s.restarted, s.since, s.starts, to.starts = g.Restart, to.Now, s.starts+1, append(to.starts, at)
	}
	r.Unit.Invocation = fmt.Sprint(s.starts)
	switch {
	case to.Now.Sub(s.since) < startTakes:
		r.State, r.Redis = fleet.Held, nil
	case s.restarted == g.Restart && len(g.Config[fatal]) > 0 && slices.Contains(g.Config[fatal], g.Group):
		r.State, r.Redis, r.Reason = fleet.Held, nil, fleet.EndsAtStart+", and so on"
	default:
		if s.restarted == g.Restart {
			s.settings = g.Settings
		}
		if g.AwaitsModules > s.restarted && !to.deaf(at) {
			r.Redis.AwaitsModules, r.Redis.ReplicaPriority = true, 0
		}
		if r.Redis.Settings = s.settings; g.Measure {
			r.Redis.Vitals = &fleet.Measurements{Used: 400 << 20, FreeMemory: 100 << 20, FreeDisk: 400 << 20}
		}
	}
	if to.edit != nil && r.Redis != nil {
		to.edit(at, r)
	}
	return r.Redis != nil
}

// deaf reports whether the agent ignores the server's goal.
func (to *town) deaf(at string) bool { return to.Dead["the ear of "+at] }

func (to *town) until(what string, ok func() bool) {
	to.t.Helper()
	for range 400 {
		if ok() {
			return
		}
		to.pass()
	}
	to.t.Fatalf("%s: not within 400 s; started %q; the requests are %+v", what, to.starts, to.W.Requests)
}

func (to *town) wait(d time.Duration) {
	for range d / time.Second {
		to.pass()
	}
}

func (to *town) phase(id string, phase fleet.OperationPhase) {
	to.t.Helper()
	to.until(string(phase), func() bool { return to.W.Requests[id].Phase == phase })
}

// halts waits for a halt that mentions why, and returns the elapsed time.
func (to *town) halts(id, why string) time.Duration {
	to.t.Helper()
	began := to.Now
	to.until("a halt", func() bool { return to.W.Requests[id].Halted })
	if got := to.W.Requests[id].Waits; !strings.Contains(got, why) {
		to.t.Fatalf("%s; want %q in it", got, why)
	}
	return to.Now.Sub(began)
}

func (to *town) resume(id string) {
	to.t.Helper()
	r, err := operation.Resume(to.W.Requests[id])
	if err != nil {
		to.t.Fatal(err)
	}
	to.W.Requests[id] = r
}

func (to *town) started(want ...string) {
	to.t.Helper()
	if !slices.Equal(to.starts, want) {
		to.t.Fatalf("started %q, want %q", to.starts, want)
	}
}

func (to *town) says(id, want string) {
	to.t.Helper()
	if r := to.W.Requests[id]; r.Waits+r.Outcome != want {
		to.t.Errorf("it says %q, want %q", r.Waits+r.Outcome, want)
	}
}
