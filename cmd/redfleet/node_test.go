package main

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation/replace"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// serve writes the records of a group serving on n1, n2 and n3, with one session holding all
// reports.
func serve(t *testing.T, client *consul.Client, name string) {
	t.Helper()
	state := assesstest.Healthy(fleet.Sentinel, 3)
	keys := fleet.KeysOf(name)
	put := func(op func([]byte) consul.Op, record any) {
		t.Helper()
		b, err := records.Encode(record)
		if err == nil {
			_, err = client.Txn(t.Context(), op(b))
		}
		errtest.Must(t, err)
	}
	set := func(key string) func([]byte) consul.Op { return func(b []byte) consul.Op { return consul.Set(key, b) } }
	session, err := client.CreateSession(t.Context(), "nodes", time.Hour, 0)
	errtest.Must(t, err)
	put(set(keys.Spec()), *state.Spec)
	put(set(keys.Control()), *state.Control)
	put(set(keys.Group(assesstest.Group)), state.Groups[assesstest.Group])
	for node, goal := range state.Goals {
		put(set(keys.Goal(node)), goal)
		report := state.Reports[node].Report
		report.At = time.Now()
		put(func(b []byte) consul.Op { return consul.Lock(keys.Report(node), b, session) }, report)
	}
}

func TestNodeRemove(t *testing.T) {
	s := newSite(t)
	serve(t, s.client, "shop")
	before := s.raw()
	s.run("node", "remove", "n3").want(t, exitPending, "n1 n2 :26379, quorum 2", "nothing was changed") // not confirmed
	s.run("node", "remove", "n1", "--yes").want(t, exitOther, "", "is its master")
	s.run("node", "remove", "n3", "--replace-with", "n4", "--yes").want(t, exitOther, "", "no agent is reporting from n4")
	s.run("node", "remove", "n3", "-o", "json").want(t, exitUsage, "", "--yes")
	s.run("node", "remove").want(t, exitUsage, "", "NODE is missing")
	if diff := cmp.Diff(before, s.raw()); diff != "" {
		t.Fatalf("something was written: %s", diff)
	}
	out := s.run("node", "remove", "n3", "--yes", "-o", "json")
	var doc replace.Document
	if err := json.Unmarshal([]byte(out.stdout), &doc); err != nil || out.code != exitGood {
		t.Fatalf("%v: %+v", err, out)
	}
	if diff := cmp.Diff([]string{"n1", "n2"}, doc.Groups[0].After.Nodes); diff != "" || doc.Phase != fleet.OperationPending {
		t.Errorf("the document is %+v", doc)
	}
	if g := s.spec().Spec.Groups[0]; len(g.Nodes) != 2 || len(g.Sentinel.Nodes) != 2 || g.Sentinel.Quorum != 2 {
		t.Errorf("the spec is %+v", g)
	}
	entry, found, err := s.client.Get(t.Context(), s.keys.Operation(doc.ID))
	if err != nil || !found {
		t.Fatalf("no request in Consul (%v)", err)
	}
	op, err := records.Decode[fleet.Operation](entry.Key, entry.Value)
	if err != nil || op.Node != "n3" || op.Phase != fleet.OperationPending {
		t.Errorf("the request is %+v, %v", op, err)
	}
	s.run("status").want(t, exitGood, "removal of n3 in main: pending", "")
	s.run("node", "remove", "n2", "--yes").want(t, exitLocked, "", "has not started")
}

// TestNodeRemoveWaits checks that --wait prints progress and the outcome.
func TestNodeRemoveWaits(t *testing.T) {
	s := newSite(t)
	serve(t, s.client, "shop")
	got := make(chan outcome, 1)
	go func() { got <- s.run("node", "remove", "n3", "--yes", "--wait") }()
	var op fleet.Operation
	waittest.For(t, waittest.Limit, "the operation is submitted", func() bool {
		entries, err := s.client.List(t.Context(), s.keys.Operations())
		errtest.Must(t, err)
		for _, e := range entries {
			op, _ = records.Decode[fleet.Operation](e.Key, e.Value)
		}
		return op.ID != ""
	})
	op.Phase, op.Outcome = fleet.OperationDone, "done by the test"
	s.put(s.keys.Operation(op.ID), op)
	o := <-got
	o.want(t, exitGood, "done by the test", "done by the test")
	if !strings.Contains(o.stderr, "removal of n3") {
		t.Errorf("stderr: %s", o.stderr)
	}
}
