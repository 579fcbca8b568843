package converge

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/internal/fleet"
)

// TestMembers checks the steps that a membership change causes.
func TestMembers(t *testing.T) {
	held := func(g *fleet.InstanceGoal) { g.Assigned = fleet.Held }
	changed := func(g *fleet.InstanceGoal) { g.Change = 2 }
	messages := func(g *fleet.InstanceGoal) { g.Forget = "r-1" }
	active := fleet.UnitStatus{State: fleet.UnitActive, PID: 7}
	down := fleet.UnitStatus{State: fleet.UnitInactive}
	ran := Memory{Started: true}
	redis := &Redis{Role: fleet.RoleReplica, LinkUp: true}
	sentinel := &Sentinel{Reached: map[string]bool{"id-n2": true}, Master: addr("n2", 6379)}
	cases := map[string]struct {
		goal    fleet.Goal
		in      Instance
		steps   []Kind
		retired bool
	}{
		"it runs: retire":           {goal(fleet.KindRedis, held), Instance{Identity: group, Unit: active, Memory: ran, Redis: redis}, []Kind{Retire}, false},
		"a sentinel runs: retire":   {goal(fleet.KindSentinel, held), Instance{Identity: group, Unit: active, Memory: ran, Sentinel: sentinel}, []Kind{Retire}, false},
		"it does not answer":        {goal(fleet.KindRedis, held), Instance{Identity: group, Unit: active, Memory: ran}, []Kind{Retire}, false},
		"systemd is starting it":    {goal(fleet.KindRedis, held), Instance{Identity: group, Unit: fleet.UnitStatus{State: fleet.UnitActivating}, Memory: Memory{Started: true, Retired: true}}, []Kind{Retire}, false},
		"down, and may start again": {goal(fleet.KindRedis, held), Instance{Identity: group, Unit: down, Memory: ran}, []Kind{Retire}, false},
		"retired and down":          {goal(fleet.KindRedis, held), Instance{Identity: group, Unit: down, Memory: Memory{Started: true, Retired: true}}, nil, true},
		"it never ran":              {goal(fleet.KindRedis, held), Instance{Identity: group, Unit: down}, nil, true},
		"a sentinel that never ran": {goal(fleet.KindSentinel, func(g *fleet.InstanceGoal) { held(g); changed(g) }), Instance{Identity: group, Unit: down}, nil, true},
		"nothing is there":          {goal(fleet.KindRedis, held), Instance{Unit: down}, nil, true},
		"another group's directory": {goal(fleet.KindRedis, held), Instance{Identity: "ffff", Unit: active, Memory: ran, Redis: redis}, nil, false},
		"what cannot be read":       {goal(fleet.KindRedis, held), Instance{Problem: "damaged", Unit: down}, nil, false},
		"it is a member again": {goal(fleet.KindSentinel, nil), Instance{Identity: group, Unit: down, Memory: Memory{Started: true, Retired: true}},
			[]Kind{StartSentinel}, false},
		"the members changed":   {goal(fleet.KindSentinel, changed), Instance{Identity: group, Unit: active, Memory: ran, Sentinel: sentinel}, []Kind{SetQuorum}, false},
		"the quorum is set":     {goal(fleet.KindSentinel, changed), Instance{Identity: group, Unit: active, Memory: Memory{Started: true, Change: 2}, Sentinel: sentinel}, nil, false},
		"a server has no part":  {goal(fleet.KindRedis, changed), Instance{Identity: group, Unit: active, Memory: ran, Redis: redis}, nil, false},
		"a token":               {goal(fleet.KindSentinel, messages), Instance{Identity: group, Unit: active, Memory: ran, Sentinel: sentinel}, []Kind{Forget}, false},
		"a token that was used": {goal(fleet.KindSentinel, messages), Instance{Identity: group, Unit: active, Memory: Memory{Started: true, Forgot: "r-1"}, Sentinel: sentinel}, nil, false},
		"the next token":        {goal(fleet.KindSentinel, messages), Instance{Identity: group, Unit: active, Memory: Memory{Started: true, Forgot: "r-0"}, Sentinel: sentinel}, []Kind{Forget}, false},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			g := &tc.goal.Instances[0]
			out := Plan(tc.goal, Facts{Now: time.Unix(1000, 0), Instances: map[fleet.InstanceID]Instance{g.ID: tc.in}})
			var kinds []Kind
			for _, s := range out.Steps {
				kinds = append(kinds, s.Kind)
			}
			if d := cmp.Diff(tc.steps, kinds); d != "" {
				t.Errorf("steps (-want +got):\n%s", d)
			}
			if got := Retired(g, tc.in); got != tc.retired {
				t.Errorf("retired: %v, want %v", got, tc.retired)
			}
			for _, s := range out.Steps {
				if s.Kind == Forget && (len(s.Peers) != 1 || s.Peers[0].Node != "n2" || s.Master != addr("n2", 6379)) {
					t.Errorf("whom it is to know again: %+v of %s", s.Peers, s.Master)
				}
			}
		})
	}
}

// TestReleased checks that an instance of a removed group is retired only after it is stopped and
// its directory released. Data is kept for reuse; files without keys do not count as data.
func TestReleased(t *testing.T) {
	active, down := fleet.UnitStatus{State: fleet.UnitActive, PID: 7}, fleet.UnitStatus{State: fleet.UnitInactive}
	ended := Memory{Started: true, Retired: true}
	data := Disk{Dataset: fleet.Dataset{Present: true}}
	for name, tc := range map[string]struct {
		in      Instance
		step    Kind
		hasData bool
		retired bool
		message string
	}{
		"it runs":                           {in: Instance{Identity: group, Unit: active, Memory: Memory{Started: true}}, step: Retire},
		"it is down":                        {in: Instance{Identity: group, Unit: down, Memory: ended}, step: Release},
		"it is down and holds data":         {in: Instance{Identity: group, Unit: down, Memory: ended, Disk: data}, step: Release, hasData: true},
		"its files hold no key":             {in: Instance{Identity: group, Unit: down, Memory: Memory{Started: true, Retired: true, EndedEmpty: true}, Disk: data}, step: Release},
		"it never ran":                      {in: Instance{Identity: group, Unit: down}, step: Release},
		"the directory is only released":    {in: Instance{Unit: down, Memory: ended}, step: Release},
		"all is free":                       {in: Instance{Unit: down}, retired: true},
		"another group took the directory":  {in: Instance{Identity: "ffff", Unit: down}, retired: true, message: "belongs to another group"},
		"another group's server runs there": {in: Instance{Identity: "ffff", Unit: active, Memory: Memory{Started: true}}, message: "belongs to another group"},
		"what cannot be read":               {in: Instance{Problem: "damaged", Identity: "ffff", Unit: down}, message: "damaged"},
	} {
		t.Run(name, func(t *testing.T) {
			goal := goal(fleet.KindRedis, func(g *fleet.InstanceGoal) { g.Assigned, g.Removed = fleet.Held, true })
			g := &goal.Instances[0]
			out := Plan(goal, Facts{Now: time.Unix(1000, 0), Instances: map[fleet.InstanceID]Instance{g.ID: tc.in}})
			var step Step
			if len(out.Steps) > 0 {
				step = out.Steps[0]
			}
			if len(out.Steps) > 1 || step.Kind != tc.step || step.HasData != tc.hasData {
				t.Errorf("the steps are %+v", out.Steps)
			}
			if got := out.Reasons[g.ID]; !strings.Contains(got, tc.message) || tc.message == "" && got != "" {
				t.Errorf("got %q, want %q in it", got, tc.message)
			}
			if got := Retired(g, tc.in); got != tc.retired {
				t.Errorf("retired: %v", got)
			}
		})
	}
}

// TestSentinelsGetAPasswordFirst checks that a settings change is confirmed only after the sentinel has its password,
// and that this does not interrupt a failover.
func TestSentinelsGetAPasswordFirst(t *testing.T) {
	both := []Kind{SetPasswords, SetMonitor}
	for name, tc := range map[string]struct {
		open, closing, lacks, failsOver bool
		want                            []Kind
	}{
		"it has the password":     {want: []Kind{SetMonitor}},
		"it lacks the password":   {lacks: true, want: both},
		"and leads a failover":    {lacks: true, failsOver: true},
		"the sentinels stay open": {open: true, lacks: true, want: []Kind{SetMonitor}},
		"they are being closed":   {open: true, closing: true, lacks: true, want: both},
	} {
		s := situationOf(fleet.KindSentinel).running()
		s.g.Monitor.Change, s.g.Monitor.Open, s.g.Monitor.Closing = 1, tc.open, tc.closing
		s.in.Sentinel, s.in.Passwords.FailsOver = &Sentinel{LacksPassword: tc.lacks}, tc.failsOver
		s.wantSteps(t, name, tc.want...)
	}
}
