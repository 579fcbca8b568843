package converge

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestWhoGetsPasswords(t *testing.T) {
	t.Parallel()
	type world struct {
		g      fleet.InstanceGoal
		in     Instance
		others []Step
	}
	sentinel := func(w *world) { w.g.Kind, w.in.Sentinel = fleet.KindSentinel, &Sentinel{} }
	down := func(w *world) { w.in.Unit.State, w.in.Redis, w.in.Sentinel = fleet.UnitFailed, nil, nil }
	got := func(w *world) { w.in.Memory.Passwords, w.in.Memory.PasswordsOf = 3, "i1" }
	other := func(k Kind) func(*world) { return func(w *world) { w.others = []Step{{Kind: k}} } }
	silent := func(w *world) { w.in.Redis = nil }
	type edits []func(*world)
	for name, c := range map[string]struct {
		edits edits
		// step is the expected step's invocation ID, or "-" for no step.
		step string
		has  bool
	}{
		"a server that lacks them":      {nil, "i1", false},
		"that has them":                 {edits{got}, "-", true},
		"that was restarted":            {edits{got, func(w *world) { w.in.Unit.Invocation = "i2" }}, "i2", true},
		"of a group never rotated":      {edits{func(w *world) { w.in.Passwords.Changed = 0 }}, "-", true},
		"that left":                     {edits{func(w *world) { w.g.Assigned = fleet.Held }}, "-", false},
		"in another group's directory":  {edits{func(w *world) { w.in.Identity = "other" }}, "-", false},
		"that is silent":                {edits{silent}, "-", false},
		"that refuses the agent":        {edits{silent, func(w *world) { w.in.Passwords.Refused = true }}, "i1", false},
		"that is restarted":             {edits{other(Restart)}, "-", false},
		"that is stranded":              {edits{other(EndStranded)}, "-", false},
		"that has other steps":          {edits{other(TryRewrite)}, "i1", false},
		"that is down":                  {edits{down}, "-", true},
		"of which nothing is known":     {edits{func(w *world) { w.in.Unit.State, w.in.Problem = "", "no systemd" }}, "-", false},
		"a sentinel":                    {edits{sentinel}, "i1", false},
		"that fails over":               {edits{sentinel, func(w *world) { w.in.Passwords.FailsOver = true }}, "-", false},
		"that is down, with its file":   {edits{sentinel, down}, "", false},
		"that never ran":                {edits{sentinel, down, func(w *world) { w.in.Memory.Started = false }}, "-", true},
		"that the agent starts":         {edits{sentinel, down, other(StartSentinel)}, "-", false},
		"that systemd starts right now": {edits{sentinel, down, func(w *world) { w.in.Unit.State = fleet.UnitActivating }}, "-", false},
	} {
		w := world{g: fleet.InstanceGoal{Kind: fleet.KindRedis, Assigned: fleet.Running}, in: Instance{
			Unit: fleet.UnitStatus{State: fleet.UnitActive, Invocation: "i1"}, Redis: &Redis{}, Passwords: Passwords{Changed: 3},
			Memory: Memory{Started: true, Passwords: 2, PasswordsOf: "i1"},
		}}
		for _, edit := range c.edits {
			edit(&w)
		}
		step := "-"
		for _, s := range planPasswords(&w.g, w.in, w.others) {
			step = s.Invocation
		}
		if has := HasPasswords(&w.g, w.in); step != c.step || has != c.has {
			t.Errorf("%s: step %q, has them: %v", name, step, has)
		}
	}
}

func TestUsersAreSetBack(t *testing.T) {
	t.Parallel()
	g := fleet.InstanceGoal{Kind: fleet.KindRedis, Assigned: fleet.Running}
	in := Instance{Unit: fleet.UnitStatus{State: fleet.UnitActive, Invocation: "i1"}, Redis: &Redis{}, Memory: Memory{Passwords: 3, PasswordsOf: "i1"}}
	for _, p := range []Passwords{{Changed: 3, SetBack: true}, {Changed: 4}} {
		in.Passwords = p
		if steps := planPasswords(&g, in, nil); len(steps) != 1 || steps[0].Again != p.SetBack || strings.Contains(steps[0].Reason, "changed manually") != p.SetBack {
			t.Errorf("%+v: %+v", p, steps)
		}
	}
}

// TestAnAdoptedSentinelGetsTheGroupPassword checks when the agent adds the group's password to a sentinel that was
// adopted with its own.
func TestAnAdoptedSentinelGetsTheGroupPassword(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		edit func(*situation)
		want bool
	}{
		"it refuses the group's password": {func(*situation) {}, true},
		"it accepts it":                   {func(s *situation) { s.in.Passwords.Refused = false }, false},
		"it had no separate password":     {func(s *situation) { s.in.Passwords.Separate = false }, false},
		"it is a server":                  {func(s *situation) { s.g.Kind = fleet.KindRedis }, false},
		"it has moved":                    {func(s *situation) { s.in.Memory.Moved = true }, false},
		"it has left the group":           {func(s *situation) { s.g.Assigned = fleet.Held }, false},
		"it belongs to another group":     {func(s *situation) { s.in.Identity = "other" }, false},
	} {
		s := situationOf(fleet.KindSentinel).running()
		s.g.Adopted, s.in.Passwords = &fleet.Origin{}, Passwords{Separate: true, Refused: true}
		tc.edit(s)
		if steps, _ := s.plan(); (len(steps) == 1 && steps[0].Kind == AddPassword) != tc.want {
			t.Errorf("%s: got %+v", name, steps)
		}
	}
}

// TestAServerThatLocksItsAgentOut checks that a manually set password is replaced only if manual settings would be,
// even in a group whose passwords were never rotated.
func TestAServerThatLocksItsAgentOut(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		kind fleet.Kind
		edit func(*fleet.InstanceGoal)
		want []Kind
	}{
		"drift is only reported": {fleet.KindRedis, func(*fleet.InstanceGoal) {}, nil},
		"drift is reverted": {fleet.KindRedis, func(g *fleet.InstanceGoal) { g.OnDrift = fleet.OnDriftRevert },
			[]Kind{SetPasswords}},
		"new settings are due": {fleet.KindRedis, func(g *fleet.InstanceGoal) { g.Settings++ }, []Kind{SetPasswords}},
		"it is a sentinel":     {fleet.KindSentinel, func(g *fleet.InstanceGoal) { g.Settings++ }, nil},
	} {
		s := situationOf(tc.kind).running()
		s.g.Settings, s.in.Memory.Settings, s.in.Passwords.Refused = 2, 2, true
		tc.edit(&s.g)
		s.wantSteps(t, name, tc.want...)
	}
}

// TestWhenAPasswordCountsAsDrift checks that a difference is not reported while the agent may be about to remove it.
func TestWhenAPasswordCountsAsDrift(t *testing.T) {
	t.Parallel()
	neverRotated := func(s *situation) { s.in.Passwords, s.in.Memory = Passwords{}, Memory{} }
	for name, tc := range map[string]struct {
		edit func(*situation)
		want bool
	}{
		"the last rotation was applied": {func(*situation) {}, true},
		"a rotation is pending":         {func(s *situation) { s.in.Passwords.Changed++ }, false},
		"the process is new":            {func(s *situation) { s.in.Unit.Invocation = "i2" }, false},
		"no rotation yet":               {neverRotated, true},
		"it runs under its old unit":    {func(s *situation) { s.g.Adopted = &fleet.Origin{} }, false},
	} {
		s := situationOf(fleet.KindRedis).running()
		s.in.Passwords.Changed, s.in.Memory.Passwords, s.in.Memory.PasswordsOf = 1, 1, "i1"
		tc.edit(s)
		if drift := PasswordDrift(&s.g, s.in, false, true); (len(drift) > 0) != tc.want {
			t.Errorf("%s: got %+v", name, drift)
		}
	}
}

func TestPasswordDriftNamesTheDirective(t *testing.T) {
	t.Parallel()
	s := situationOf(fleet.KindRedis).running()
	for _, changed := range []string{"requirepass", "masterauth"} {
		drift := PasswordDrift(&s.g, s.in, changed != "requirepass", changed != "masterauth")
		if len(drift) != 1 || drift[0].Name != changed || !IsPassword(drift[0]) {
			t.Errorf("%s was changed: got %+v", changed, drift)
		}
	}
	if IsPassword(fleet.Drifted{Name: "maxmemory"}) {
		t.Error("maxmemory counts as a password")
	}
}
