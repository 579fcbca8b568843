package main

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// TestGroupPurge checks that purge needs a removed group and confirmation.
func TestGroupPurge(t *testing.T) {
	s := running(t, tuned)
	left := fleet.InstanceReport{ID: "redis-old-7000", Group: "old", Kind: fleet.KindRedis, Dataset: &fleet.Dataset{Present: true}}
	value, err := json.Marshal(fleet.Report{Format: fleet.Format, Protocol: fleet.Protocol, Node: "n4", At: time.Now(),
		Instances: []fleet.InstanceReport{left}})
	session, _ := s.client.CreateSession(t.Context(), "n4", time.Minute, 0)
	if held, _ := s.client.Acquire(t.Context(), s.keys.Report("n4"), value, session); err != nil || !held {
		t.Fatal(err)
	}
	s.run("group", "purge", "main", "--yes").want(t, exitOther, "", "first run: redfleet group remove main")
	s.run("group", "purge", "olde", "--yes").want(t, exitGood, "nothing to delete", "")
	s.run("group", "purge", "old").want(t, exitPending, "", "on n4 will be permanently deleted")
	asked := func() bool {
		entries, err := s.client.List(t.Context(), s.keys.Operation(""))
		return err == nil && len(entries) == 1 && strings.Contains(string(entries[0].Value), "purge-group")
	}
	if asked() {
		t.Error("it was asked for without a word")
	}
	s.run("group", "purge", "old", "--yes", "-o", "json").want(t, exitGood, `"n4"`, "")
	if !asked() {
		t.Error("no operation was made")
	}
}
