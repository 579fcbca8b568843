package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/sirupsen/logrus/hooks/test"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/consul/consultest"
	"github.com/redfleet/redfleet/internal/engine/enginetest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/speccheck"
	"github.com/redfleet/redfleet/internal/specfile"
)

// serveAPI serves the API of the site's fleet, and returns its address.
func (s *site) serveAPI() string {
	s.t.Helper()
	address, root := consultest.FreeAddr(s.t), newRoot(io.Discard, io.Discard)
	root.SetContext(s.t.Context())
	log, _ := test.NewNullLogger()
	stop, err := besideCoordinator(root, specfile.CoordinatorConfig{Fleet: "shop", Name: "c1", KeyFile: s.keyFile, HTTP: address, Metrics: specfile.Off,
		Consul: specfile.ConsulConfig{Address: s.address}}, log)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(stop)
	consultest.Eventually(s.t, time.Minute, func() (bool, string) {
		got := redfleet(s.t, "operations", "--api", address)
		return got.code != exitUnreachable, got.stderr
	})
	return address
}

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
	url := "http://" + newSite(t).serveAPI() + "/v1/plan"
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
		"rules":             {plan(group + "[[group.user]]\nname = \"u\"\ncommands = [\"" + strings.Repeat("x ", 1<<20) + "\"]\n"), "is no rule"},
		"a suggestion":      {plan(head + "[[group]]\nname = \"a\"\nprefer = \"" + long + "\"\nnodes = [\"" + long + "y\"]\n"), "more bytes)…"},
		"a large file":      {plan(strings.Repeat(long, 5)), "is larger than"},
		"a saved plan":      {plan(`{"plan_format": 1, "lines": [` + strings.Repeat("1,", 1<<20) + "1]}"), "is JSON"},
		"many values":       {fields{"settings": make([]int, 1<<20)}, "more than 50000 JSON values"},
		"a long parameter":  {fields{long: 1}, "more than 256 KiB"},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		got := callAPI(t, url, "", c.body)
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
	if err := exec.CommandContext(t.Context(), "chmod", "700", script).Run(); err != nil {
		t.Fatal(err)
	}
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

// TestPasswordFilesThroughTheAPI runs each command directly and through a coordinator.
func TestPasswordFilesThroughTheAPI(t *testing.T) {
	t.Parallel()
	for _, via := range []string{"consul", "api"} {
		t.Run(via, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			run := func(args ...string) outcome {
				return redfleet(t, append(args, "--consul", s.address, "--fleet", "shop", "--key", s.keyFile)...)
			}
			if via == "api" {
				address := s.serveAPI()
				run = func(args ...string) outcome { return redfleet(t, append(args, "--api", address)...) }
			}
			groupFile, userFile := file(t, "group.pass", "the-password-of-the-group\n"), file(t, "user.pass", "the-password-of-the-user\r\n")
			spec := func(port int, userFile string) string {
				return file(t, "spec.toml", shopSpec+fmt.Sprintf("port = %d\npassword = { file = %q }\n"+
					"user = [{ name = \"app\", commands = [\"+get\"], keys = [\"~*\"], password = { file = %q } }]\n", port, groupFile, userFile))
			}
			wantSealed := func(port int) {
				t.Helper()
				rec := s.spec()
				password, err := s.key.Open(rec.Passwords[fleet.UserPassword("main", "app")], "")
				if err != nil || password.Reveal() != "the-password-of-the-user" || rec.Spec.Groups[0].Port != port {
					t.Fatalf("port %d, want %d; the user's password: %v", rec.Spec.Groups[0].Port, port, err)
				}
			}
			run("apply", spec(7001, userFile), "--yes").want(t, exitGood, "applied", "")
			wantSealed(7001)
			run("apply", file(t, "a.plan", run("plan", spec(7002, userFile), "-o", "json").stdout)).want(t, exitGood, "applied", "")
			wantSealed(7002)
			run("spec", "revert", "--yes").want(t, exitGood, "applied", "")
			wantSealed(7001)
			run("spec", "revert", "2", "--yes").want(t, exitGood, "applied", "")
			wantSealed(7002)

			run("plan", spec(7002, userFile+".gone")).want(t, exitOther, "", "user.pass.gone: no such file")
			run("plan", spec(7002, file(t, "two", "two\nlines\n"))).want(t, exitOther, "", "more than one line")
			if err := os.Chmod(userFile, 0o644); err != nil { //nolint:gosec // that is the mistake under test
				t.Fatal(err)
			}
			run("plan", spec(7002, userFile)).want(t, exitOther, "", "chmod 600")
		})
	}
}

// TestAnOutdatedFileIsReported checks that plan and apply warn if the file undoes a removal.
func TestAnOutdatedFileIsReported(t *testing.T) {
	t.Parallel()
	s, spec := newSite(t), moreGroups(t, "shop")
	s.run("apply", spec).want(t, exitGood, "applied", "")
	s.run("group", "remove", "b", "--yes").want(t, exitGood, "", "")
	for _, r := range decoded[operation.List](t, s.run("operations", "-o", "json").stdout).Operations {
		s.put(s.keys.Request(r.ID), fleet.Request{Format: fleet.Format, ID: r.ID, Kind: r.Kind, Phase: fleet.RequestDone})
	}
	const warning = "group b: this spec undoes redfleet group remove (revision 2"
	s.run("plan", spec, "-o", "json").want(t, exitGood, warning, warning)
	s.run("apply", spec).want(t, exitGood, "applied", warning)
}
