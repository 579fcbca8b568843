//go:build integration || long

package fleettest

import (
	"testing"

	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/waittest"
)

// TestGroupThatConsulForgot checks that a group missing from a restored Consul is recovered from
// the agents without restarts.
func TestGroupThatConsulForgot(t *testing.T) {
	t.Parallel()
	f := bring(t, 3, nil)
	settled(t, f)
	if err := f.Redis(1).Set(t.Context(), "kept", "x"); err != nil {
		t.Fatal(err)
	}
	waittest.For(t, servingIn, "all servers have the key", func() bool { return keysAt(t, f, 2) == 1 && keysAt(t, f, 3) == 1 })
	same := undisturbed(t, f)
	var ops []consul.Op
	for _, key := range []string{
		f.Keys.Spec(), f.Keys.Group("main"), f.Keys.Secret("main"), f.Keys.Goal("n1"), f.Keys.Goal("n2"), f.Keys.Goal("n3"),
	} {
		ops = append(ops, consul.Delete(key))
	}
	if _, err := f.Client.Txn(t.Context(), ops...); err != nil {
		t.Fatal(err)
	}
	waittest.For(t, toldIn, "the group is recorded again", func() bool {
		w, err := f.World(t.Context())
		return err == nil && w.Has("main") && len(w.Goals) == 3
	})
	f.WaitServing(servingIn)
	same()
	allHold(t, f, 2) // undisturbed writes a key too
}

// TestLostRecordOfAGroup checks that verify's instructions for a lost group record restore the
// group with its data.
func TestLostRecordOfAGroup(t *testing.T) {
	t.Parallel()
	f := bring(t, 3, nil)
	if err := f.Redis(1).Set(t.Context(), "kept", "x"); err != nil {
		t.Fatal(err)
	}
	waittest.For(t, servingIn, "all servers have the key", func() bool { return keysAt(t, f, 2) == 1 && keysAt(t, f, 3) == 1 })
	remove := func(key string) {
		if _, err := f.Client.Txn(t.Context(), consul.Delete(key)); err != nil {
			t.Fatal(err)
		}
	}
	remove(f.Keys.Group("main"))
	waittest.For(t, toldIn, "verify names the way", func() bool {
		w, err := f.World(t.Context())
		return err == nil && holds(w.Problems[f.Keys.Group("main")], "delete that key too (consul kv delete), then redfleet group remove main, then apply")
	})
	remove(f.Keys.Secret("main"))
	none := fleet.Spec{Fleet: fleet.FleetSpec{Name: f.Name}, Groups: []fleet.GroupSpec{}}
	id := take(t, f, fleet.SpecRecord{Format: fleet.Format, Spec: none}, fleet.RequestRemove, "main")
	waittest.For(t, 2*servingIn, "the request is done", isDone(t, f, id))
	f.Apply(fleet.SpecRecord{Spec: f.Spec(3, nil)})
	f.WaitServing(servingIn)
	allHold(t, f, 1)
}
