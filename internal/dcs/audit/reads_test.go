package audit

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul/devconsultest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestOnlyRepeatsShareAnEntry(t *testing.T) {
	t.Parallel()
	_, c := devconsultest.Connect(t, devconsul.Options{})
	at, ann := time.Date(2027, 1, 2, 3, 0, 1, 0, time.UTC), fleet.Audit{Who: "Ann", Name: "cli", Args: []string{"main"}}
	bob, other, served := ann, ann, ann
	bob.Who, other.Args, served.Witness = "Bob", []string{"other"}, "c1"
	for _, a := range []fleet.Audit{
		NewRead(ann, "", at), NewRead(ann, "", at.Add(time.Minute)),
		NewRead(bob, "", at.Add(2*time.Minute)), NewRead(other, "", at.Add(3*time.Minute)),
		NewRead(ann, "rotated", at.Add(4*time.Minute)),
		NewRead(served, "", at.Add(5*time.Minute)), NewRead(served, "", at.Add(6*time.Minute)),
		NewRead(ann, "", at.Add(ReadInterval)),
	} {
		errtest.Must(t, LogRead(t.Context(), c, fleet.KeysOf("shop"), a))
	}
	log, err := Read(t.Context(), c, "shop")
	errtest.Must(t, err)
	var got []string
	for _, a := range log.Entries {
		got = append(got, fmt.Sprint(a.At.Minute(), a.Witness))
	}
	if want := []string{"0", "2", "3", "4", "5c1", "10"}; !slices.Equal(got, want) {
		t.Errorf("the entries are of the minutes %q, want %q", got, want)
	}
}

// TestLoopEvictsOnlyItsOwnReads checks that a script leaves older changes and other callers' reads in the log.
func TestLoopEvictsOnlyItsOwnReads(t *testing.T) {
	t.Parallel()
	_, c := devconsultest.Connect(t, devconsul.Options{})
	keys, at := fleet.KeysOf("shop"), time.Date(2027, 1, 2, 3, 0, 0, 0, time.UTC)
	shown := NewRead(fleet.Audit{Who: "Ann", Name: "credentials show"}, "", at)
	first := map[string]fleet.Audit{"1": {ID: "1", Who: "cron", Name: "apply"}, shown.ID: shown}
	errtest.Must(t, addMissing(t.Context(), c, keys, first))
	loop := map[string]fleet.Audit{}
	for range MaxEntries + 100 {
		at = at.Add(ReadInterval)
		a := NewRead(fleet.Audit{Who: "cron", Name: "cli"}, "", at)
		loop[a.ID] = a
	}
	errtest.Must(t, addMissing(t.Context(), c, keys, loop))
	log, err := Read(t.Context(), c, "shop")
	errtest.Must(t, err)
	got := map[string]int{}
	for _, a := range log.Entries {
		got[a.Name]++
	}
	want := map[string]int{"apply": 1, "credentials show": 1, "cli": MaxEntries - 1}
	if newest := log.Entries[len(log.Entries)-1]; !maps.Equal(got, want) || !newest.At.Equal(at) {
		t.Errorf("the log has %v and ends at %s, want %v and %s", got, newest.At, want, at)
	}
}
