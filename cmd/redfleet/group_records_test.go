package main

import (
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// keepsGroupRecords locks keys to simulate a leading coordinator.
func keepsGroupRecords(t *testing.T, client *consul.Client, name string, keys ...string) {
	t.Helper()
	session, err := client.CreateSession(t.Context(), name, time.Hour, 0)
	errtest.Must(t, err)
	for _, key := range keys {
		_, err := client.Txn(t.Context(), consul.Delete(key))
		errtest.Must(t, err)
		if held, err := client.Acquire(t.Context(), key, []byte("c1"), session); !held {
			t.Fatal(err)
		}
	}
}

// TestFleetMigrate checks that migration needs a compatible leader and confirmation, and that later
// writes keep the per-group format.
func TestFleetMigrate(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.put(s.keys.Spec(), shopRecord())
	was := s.run("spec", "show").stdout
	s.run("fleet", "migrate", "shop", "--yes").want(t, exitOther, "", "no coordinator is leader")
	keepsGroupRecords(t, s.client, "old", s.keys.Lease())
	s.run("fleet", "migrate", "shop", "--yes").want(t, exitOther, "", "does not maintain the per-group records")
	keepsGroupRecords(t, s.client, "new", s.keys.Lease(), s.keys.GroupPrefixes())
	s.run("fleet", "migrate", "shop").want(t, exitPending, "is stored as a single record as before", "--back reverts this")
	s.run("fleet", "migrate", "shop", "--yes", "-o", "json").want(t, exitGood, `"changed": true`, "")
	s.run("fleet", "migrate", "shop").want(t, exitGood, "is stored per group already", "")
	s.run("spec", "show").want(t, exitGood, was, "")

	s.run("apply", moreGroups(t, "shop")).want(t, exitGood, "applied", "")
	s.run("group", "remove", "main", "--yes").want(t, exitGood, "", "")
	if raw := s.raw(); !strings.Contains(raw, s.keys.SpecPart("b/")) || strings.Contains(raw, s.keys.SpecPart("main/")) {
		t.Errorf("after apply and group remove Consul has\n%s", raw)
	}
	s.run("operations", "abort").want(t, exitGood, "aborted", "")
	s.run("fleet", "migrate", "shop", "--back", "--yes").want(t, exitGood, "is stored as a single record now", "")
	if groups := s.spec().Spec.Groups; len(groups) != 2 || strings.Contains(s.raw(), s.keys.SpecPart("")) {
		t.Errorf("%d groups, and Consul has\n%s", len(groups), s.raw())
	}
}

// TestOneGroupOfAFleet checks that status and events filter by group and suggest fixes for typos.
func TestOneGroupOfAFleet(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.run("apply", moreGroups(t, "shop")).want(t, exitGood, "applied", "")
	for id, group := range map[string]string{"1": "main", "2": "b", "3": "gone,b"} {
		s.put(s.keys.Event(id), fleet.Event{At: time.Now(), Group: group, What: "event" + id})
	}
	if got := s.run("status", "b"); !strings.Contains(got.stdout, "shop/b") || strings.Contains(got.stdout, "shop/main") {
		t.Errorf("status b: %+v", got)
	}
	if got := s.run("events", "b"); strings.Count(got.stdout, "event") != 2 || strings.Contains(got.stdout, "event1") {
		t.Errorf("events b: %+v", got)
	}
	s.run("events", "gone").want(t, exitGood, "event3", "")
	for _, command := range []string{"status", "events"} {
		s.run(command, "mian").want(t, exitUsage, "", `did you mean "main"`)
	}
}
