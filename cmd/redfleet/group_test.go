package main

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/coordinator/operation/removal"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestGroupRemove(t *testing.T) {
	s := newSite(t)
	serve(t, s.client, "shop")
	before := s.raw()
	s.run("group", "remove", "main").want(t, exitPending, "redis-main-6379", "nothing was changed") // not confirmed
	s.run("group", "remove", "other", "--yes").want(t, exitOther, "", `no group "other"`)
	s.run("group", "remove", "main", "-o", "json").want(t, exitUsage, "", "--yes")
	if diff := cmp.Diff(before, s.raw()); diff != "" {
		t.Fatalf("something was written: %s", diff)
	}
	out := s.run("group", "remove", "main", "--yes", "-o", "json")
	var doc removal.Removal
	if err := json.Unmarshal([]byte(out.stdout), &doc); err != nil || out.code != exitGood || len(doc.Instances) != 6 || doc.Phase != fleet.OperationPending {
		t.Fatalf("%v: %+v", err, out)
	}
	if n := len(s.spec().Spec.Groups); n != 0 {
		t.Errorf("the spec has %d groups", n)
	}
	s.run("status").want(t, exitGood, "removal of group main: pending", "")
	s.run("group", "remove", "main", "--yes").want(t, exitOther, "", "is already removing it")
}

// forming writes the records that the coordinator creates for the new groups in spec.
func forming(t *testing.T, s *site, spec fleet.Spec, data bool) {
	t.Helper()
	state := fleet.State{Now: time.Now(), Spec: &fleet.SpecRecord{Format: fleet.Format, Spec: spec}, Control: &fleet.Control{Format: fleet.Format, FleetID: "f"},
		Groups: map[string]fleet.Group{}, Goals: map[string]fleet.Goal{}, Reports: map[string]fleet.ReportRecord{}}
	for _, node := range []string{"n1", "n2", "n3"} {
		state.Reports[node] = fleet.ReportRecord{Alive: true, Report: fleet.Report{Format: fleet.Format, Protocol: fleet.Protocol,
			Node: node, Address: "192.0.2." + node[1:],
			Engines: []fleet.EngineReport{{Name: "redis", Version: "7.0.15"}, {Name: "valkey", Version: "8.0.1"}}}}
	}
	n := 0
	p := plan.Next(state, func() string { n++; return "id-" + strings.Repeat("x", n) })
	if len(p.Create) != len(spec.Groups) {
		t.Fatalf("the plan is %+v", p)
	}
	s.put(s.keys.Spec(), *state.Spec)
	s.put(s.keys.Control(), fleet.Control{Format: fleet.Format, FleetID: "f", Committed: p.Epoch})
	for _, g := range p.Create {
		s.put(s.keys.Group(g.Name), g)
	}
	for _, g := range p.Goals {
		s.put(s.keys.Goal(g.Node), g)
	}
	for node, r := range state.Reports {
		if data {
			r.Report.Instances = []fleet.InstanceReport{{ID: "redis-main-6379", Group: "main", GroupID: "id-x", Kind: fleet.KindRedis, Dataset: &fleet.Dataset{Present: true}}}
		}
		s.put(s.keys.Report(node), r.Report)
	}
}

// TestApplyWhileAGroupForms checks that the same spec changes nothing, a changed spec recreates the
// group, and a spec without the group removes it.
func TestApplyWhileAGroupForms(t *testing.T) {
	for name, more := range map[string]string{
		"the defaults": "", "replication": "topology = \"replication\"\n", "bounded": "durability = \"bounded\"\nmax_lag = \"20s\"\n",
		"acknowledged": "durability = \"acknowledged\"\non_crash = \"restart\"\n[group.config]\nmaxmemory = \"512mb\"\nsave = [\"3600 1\", \"300 100\"]\n",
		"sentinels":    "prefer = \"n2\"\n[group.sentinel]\nnodes = [\"n1\"]\nquorum = 1\ndown_after = \"9s\"\nmaster_name = \"x\"\nannounce = \"hostname\"\n",
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			text := file(t, "spec.toml", shopSpec+more)
			s.run("apply", text).want(t, exitGood, "+ main", "")
			forming(t, s, s.spec().Spec, false)
			before := s.raw()
			s.run("apply", text).want(t, exitGood, "nothing to change", "")
			if diff := cmp.Diff(before, s.raw()); diff != "" {
				t.Fatalf("something was written: %s", diff)
			}
			s.run("apply", file(t, "spec.toml", strings.Replace(shopSpec, "nodes =", "port = 7000\nnodes =", 1)+more)).want(t, exitGood, "~ main", "")
			op := onlyRequest(t, s)
			if op.Kind != fleet.OperationRemake || op.Groups[0] != "main" || s.spec().Spec.Groups[0].Port != 7000 {
				t.Errorf("the request is %+v", op)
			}
		})
	}
	t.Run("other words for the same", func(t *testing.T) {
		s := newSite(t)
		const config = "[group.config]\nmaxmemory = \"512mb\"\n"
		s.run("apply", file(t, "spec.toml", shopSpec+config)).want(t, exitGood, "+ main", "")
		forming(t, s, s.spec().Spec, true)
		s.run("apply", file(t, "spec.toml", shopSpec+strings.Replace(config, "mb", "MB", 1))).want(t, exitGood, "nothing to change", "")
	})
	t.Run("data that a group holds which never served", func(t *testing.T) {
		s := newSite(t)
		s.run("apply", file(t, "spec.toml", shopSpec)).want(t, exitGood, "+ main", "")
		forming(t, s, s.spec().Spec, true)
		other := file(t, "spec.toml", strings.Replace(shopSpec, `"main"`, `"new"`, 1))
		s.run("apply", other).want(t, exitPending, "- main", "Type the group's name")
		s.run("apply", other, "--remake", "main").want(t, exitGood, "- main", "")
		if op := onlyRequest(t, s); op.Kind != fleet.OperationRemake || len(s.spec().Spec.Groups) != 1 {
			t.Errorf("the request is %+v", op)
		}
	})
}

func onlyRequest(t *testing.T, s *site) fleet.Operation {
	t.Helper()
	entries, err := s.client.List(t.Context(), s.keys.Operations())
	if err != nil || len(entries) != 1 {
		t.Fatalf("%d requests, %v", len(entries), err)
	}
	op, err := records.Decode[fleet.Operation](entries[0].Key, entries[0].Value)
	errtest.Must(t, err)
	return op
}

// TestApplySettings checks that live settings are accepted in any spelling, lowering maxmemory
// needs confirmation, and unsupported changes are refused with a reason.
func TestApplySettings(t *testing.T) {
	const config = "[group.config]\nmaxmemory = \"64mb\"\nmaxmemory-policy = \"allkeys-lru\"\nnotify-keyspace-events = \"Ex\"\n"
	for name, tc := range map[string]struct {
		from, to, more string
		args           []string
		code           int
		stdout, stderr string
		request        bool
	}{
		"more memory":                        {from: `"64mb"`, to: `"128mb"`, stdout: "maxmemory 128mb, was 64mb", request: true},
		"other words for the same":           {from: `"64mb"`, to: `"65536KB"`, stdout: "nothing to change"},
		"the engine's own words":             {from: `"Ex"`, to: `"xE"`, stdout: "nothing to change"},
		"less memory":                        {from: `"64mb"`, to: `"32mb"`, code: exitPending, stderr: "evicted immediately"},
		"less memory, agreed to":             {from: `"64mb"`, to: `"32mb"`, args: []string{"--yes"}, request: true},
		"a limit taken out":                  {from: "maxmemory = \"64mb\"\n", to: "", stdout: "maxmemory reset to default, was 64mb", request: true},
		"a directive more":                   {more: "hz = 20\n", stdout: "hz 20", request: true},
		"the same once more, for the asking": {args: []string{"--settings", "main"}, request: true},
		"with something else":                {from: "[group.config]", to: "port = 7000\n[group.config]", code: exitOther, stderr: "port is 6379, not 7000"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			s.run("apply", file(t, "spec.toml", shopSpec+config)).want(t, exitGood, "+ main", "")
			forming(t, s, s.spec().Spec, false)
			g := s.group("main")
			g.Phase = fleet.PhaseServing
			s.put(s.keys.Group("main"), g)
			next := shopSpec + strings.Replace(config, tc.from, tc.to, 1) + tc.more
			s.run(append([]string{"apply", file(t, "spec.toml", next)}, tc.args...)...).want(t, tc.code, tc.stdout, tc.stderr)
			if !tc.request {
				if entries, err := s.client.List(t.Context(), s.keys.Operations()); err != nil || len(entries) > 0 {
					t.Errorf("%d requests, %v", len(entries), err)
				}
				return
			}
			if op := onlyRequest(t, s); op.Kind != fleet.OperationSettings || op.Groups[0] != "main" {
				t.Errorf("the request is %+v", op)
			}
		})
	}
}

func (s *site) group(name string) fleet.Group {
	e, _, err := s.client.Get(s.t.Context(), s.keys.Group(name))
	errtest.Must(s.t, err)
	g, err := records.Decode[fleet.Group](e.Key, e.Value)
	errtest.Must(s.t, err)
	return g
}
