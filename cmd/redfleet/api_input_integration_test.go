//go:build integration || long

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/admin/speccheck"
	"github.com/redfleet/redfleet/internal/redis/engine/enginetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// numbered repeats a text, with each # replaced by the number of the repetition.
func numbered(text string, n int) string {
	var b strings.Builder
	for i := range n {
		b.WriteString(strings.ReplaceAll(text, "#", fmt.Sprint(i)))
	}
	return b.String()
}

// TestOversizedRequestsAreRefusedCheaply is not parallel, because it counts what the process allocates. That total
// includes garbage and the test's own request, so it is about three times the peak.
func TestOversizedRequestsAreRefusedCheaply(t *testing.T) { //nolint:paralleltest // see above
	const head, mostAllocated, longestAnswer = "[fleet]\nname = \"shop\"\n", 250 << 20, 300 << 10
	const group = head + "[[group]]\nname = \"main\"\nnodes = [\"n1\"]\n"
	type fields = map[string]any
	plan := func(spec string) fields { return fields{"file": "f", "files": fields{"f": spec}} }
	long := strings.Repeat("x", 1<<20)
	s := newSite(t)
	url, proof := "http://"+s.serveAPI()+"/v1/plan", s.key.Proof("shop")
	for name, c := range map[string]struct {
		body fields
		has  string
	}{
		"unknown keys":      {plan(group + numbered("k#=1\n", 100_000)), "and 99900 more"},
		"too many keys":     {plan(group + numbered("k#=1\n", 400_000)), "more than 125000 keys"},
		"deep keys":         {plan("[a.a.a.a.a.a.a.a.a.a.a.a.a.a]\n" + numbered("k#=1\n", 100_000)), "more than 125000 keys"},
		"a long key":        {plan("[" + long + "]\n" + numbered("k#=1\n", 10_000)), "longer than 256 bytes"},
		"blank lines":       {plan(strings.Repeat("\n", 3<<20) + "="), "more than 500000 lines"},
		"empty groups":      {plan("group = [" + strings.Repeat("{},", 100_000) + "]"), "at most 10000"},
		"a long fleet name": {plan("[fleet]\nname = \"" + long + "\"\n" + strings.Repeat("[[group]]\n", 2000)), "use a shorter name"},
		"placed groups":     {plan(head + numbered("[[group]]\nname = \"g#\"\nplace = { count = 100 }\n", 10_000)), "place more than"},
		"users":             {plan(group + numbered("[[group.user]]\nname = \"u#\"\n", 10_000)), "10000 users"},
		"rules":             {plan(group + "[[group.user]]\nname = \"u\"\ncommands = [\"" + strings.Repeat("x ", 1<<20) + "\"]\n"), "is not a valid rule"},
		"a suggestion":      {plan(head + "[[group]]\nname = \"a\"\nprefer = \"" + long + "\"\nnodes = [\"" + long + "y\"]\n"), "more bytes)…"},
		"a large file":      {plan(strings.Repeat(long, 5)), "is larger than"},
		"a saved plan":      {plan(`{"plan_format": 1, "lines": [` + strings.Repeat("1,", 1<<20) + "1]}"), "is JSON"},
		"many values":       {fields{"settings": make([]int, 1<<20)}, "more than 50000 JSON values"},
		"a long parameter":  {fields{long: 1}, "exceed 256 KiB"},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		got := callAPI(t, url, "", c.body, proof)
		runtime.ReadMemStats(&after)
		allocated := after.TotalAlloc - before.TotalAlloc
		t.Logf("%s: %d MB", name, allocated>>20)
		if got.status/100 != http.StatusBadRequest/100 || !strings.Contains(got.body, c.has) || len(got.body) > longestAnswer || allocated > mostAllocated {
			t.Errorf("%s: status %d, %d bytes, %d MB allocated; want %q in %.500s", name, got.status, len(got.body), allocated>>20, c.has, got.body)
		}
	}
	saved := file(t, "a.plan", `{"plan_format": 1, "lines": [`+strings.Repeat("1,", 1<<20)+"1]}")
	redfleet(t, "apply", saved).want(t, exitOther, "", "more than 250000 JSON values")
}

// countingEngine wraps the installed engine in a script that counts its starts.
func countingEngine(t *testing.T) (options speccheck.Options, name string, starts func() int) {
	t.Helper()
	e, log := enginetest.Installed(t), file(t, "starts", "")
	script := file(t, "server", fmt.Sprintf("#!/bin/sh\necho >> %s\nexec %s \"$@\"\n", log, e.Server))
	errtest.Must(t, exec.CommandContext(t.Context(), "chmod", "700", script).Run())
	return speccheck.Options{RedisServer: script, ValkeyServer: script}, e.Name, func() int {
		text, _ := os.ReadFile(log)
		return len(text)
	}
}

func TestSpecCheckStopsStartingEngines(t *testing.T) { //nolint:paralleltest // a script cannot be run while a parallel fork holds it open
	options, engine, starts := countingEngine(t)
	groups := func(keys string) []byte {
		return []byte("[fleet]\nname = \"shop\"\n" + numbered("[[group]]\nname = \"g#\"\nengine = \""+engine+"\"\nnodes = [\"n#\"]\n"+keys+"\n", 300))
	}
	const users = `user = [{ name = "u", commands = ["+none#"], keys = ["~*"] }]`
	for _, keys := range []string{`config = { timeout = "bad#" }`, `config = { unknown# = 1 }`, `config = { maxmemory = "10#" }`, users} {
		before := starts()
		r, err := speccheck.Text(t.Context(), "f", groups(keys), options)
		if n := starts() - before; err != nil || r.OK() || !r.Stopped || n > 60 {
			t.Errorf("%s: %d starts, %d errors, stopped: %t, %v", keys, n, len(r.Errors), r.Stopped, err)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	before := starts()
	if _, err := speccheck.Text(ctx, "f", groups(users), options); !errors.Is(err, context.Canceled) || starts() > before {
		t.Errorf("after the caller has left: %d starts, %v", starts()-before, err)
	}
}
