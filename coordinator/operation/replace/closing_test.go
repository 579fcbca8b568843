package replace_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation/replace"
	"github.com/redfleet/redfleet/internal/fleet"
)

func open(g *fleet.GroupSpec) { g.Sentinel.Open = true }

// openGroup returns a group with open sentinels on n1 to n3, and servers also on n4.
func openGroup(t *testing.T) *fixture {
	f := newFixture(t, fleet.Sentinel, 3)
	f.apply(on(four, three))
	f.becomes(on(four, three))
	monitor := on(four, three, open).Monitor()
	f.W.Groups[at.Group].Members.Monitor = &monitor
	f.W.Spec.Spec.Groups[0].Sentinel.Open = true
	f.run(2)
	f.Events = nil
	return f
}

// TestClosingWaitsForEachStage checks that no stage starts before every sentinel and every server's agent has the
// previous one.
func TestClosingWaitsForEachStage(t *testing.T) {
	f := openGroup(t)
	const advice = ", which a sentinel password would lock out; start its agent and sentinel, or remove the node"
	f.after = func() { at.SentinelOn(f.W, "n2").Sentinel.Change = 0 }
	id := f.apply(on(four, three))
	f.waits(id, "waiting for the sentinel on n2 to apply the new settings")
	f.after, f.stuck[at.SentinelAddr("n3")] = nil, true
	f.report()
	if f.waits(id, "waiting for n3"+advice); !f.is().Sentinel.Open || !f.is().Sentinel.Closing {
		t.Fatalf("the first stage is %+v", f.is().Sentinel)
	}
	f.stuck, f.Dead["n4"] = nil, true
	if f.waits(id, "waiting for n4"+advice); f.is().Sentinel.Open || !f.is().Sentinel.Closing {
		t.Fatalf("the second stage is %+v", f.is().Sentinel)
	}
	f.Dead["n4"] = false
	f.becomes(on(four, three))
	want := "the sentinels start to log in to each other\nredfleet starts to log in to the sentinels\n" +
		"the sentinels start to require a password\n" +
		"reconfiguration of group main completed (operation " + id + ")\n"
	if d := cmp.Diff(want, f.trace()); d != "" {
		t.Error(d)
	}
}

func TestClosingCanBeRevertedInItsFirstStage(t *testing.T) {
	f := openGroup(t)
	f.Dead["n3"] = true
	f.waits(f.apply(on(four, three)), "or remove the node")
	f.apply(on(four, three, open))
	f.becomes(on(four, three, open))
}

func TestClosingIsRefused(t *testing.T) {
	for want, edit := range map[string]func(fleet.State){
		"": func(fleet.State) {},
		"--leave-shared": func(state fleet.State) {
			at.EditGroup(state, func(g *fleet.Group) { g.Adopted = &fleet.Adoption{Shared: &fleet.Shared{}} })
		},
		"still runs under redis.service": leaveUnmoved,
	} {
		f := openGroup(t)
		edit(f.W)
		refused, _ := replace.Foresee(f.W, f.is(), on(four, three))
		if got := strings.Join(refused, "; "); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("refused with %q, want %q", got, want)
		}
	}
}
