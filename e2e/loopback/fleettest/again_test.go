//go:build integration || long

package fleettest

import (
	"testing"

	"github.com/redfleet/redfleet/internal/uninstalled"
)

// TestSetUpAgain checks that an uninstalled fleet's name can be reused once its records are removed
// from Consul.
func TestSetUpAgain(t *testing.T) {
	t.Parallel()
	_, addr := StandIn(t)
	old := bringOn(t, addr, 3, nil)
	old.WaitServing(servingIn)
	left, err := uninstalled.Look(t.Context(), old.Client, old.Name)
	if err != nil || left.Refusal() == nil {
		t.Fatalf("a fleet that serves could be removed from Consul (%v)", err)
	}
	uninstall(t, old)

	if left, err = uninstalled.Look(t.Context(), old.Client, old.Name); err != nil {
		t.Fatal(err)
	}
	if err := left.Remove(t.Context(), old.Client); err != nil {
		t.Fatal(err)
	}
	again := bringOn(t, addr, 3, nil)
	again.WaitServing(servingIn)
	if again.Key.Recipient() == old.Key.Recipient() {
		t.Error("the new fleet has the old one's key: this shows nothing")
	}
}

// uninstall stops all processes and destroys their Consul sessions.
func uninstall(t *testing.T, f *Fleet) {
	t.Helper()
	f.mu.Lock()
	running := f.running
	f.running = map[string]*Daemon{}
	f.mu.Unlock()
	for _, d := range running {
		_ = d.Stop()
	}
	f.killAll()
	entries, err := f.Client.List(t.Context(), f.Keys.Prefix())
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if e.Session == "" {
			continue
		}
		if err := f.Client.DestroySession(t.Context(), e.Session); err != nil {
			t.Fatal(err)
		}
	}
}
