package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

const tuned = shopSpec + "[group.config]\nmaxmemory = \"64mb\"\n"

// running returns a site that serves spec with its master on n1.
func running(t *testing.T, spec string) *site {
	t.Helper()
	s := newSite(t)
	s.run("apply", file(t, "spec.toml", spec)).want(t, exitGood, "+ main", "")
	forming(t, s, s.spec().Spec, false)
	g := s.group("main")
	g.Phase = fleet.PhaseServing
	s.put(s.keys.Group("main"), g)
	s.reports("n1")
	return s
}

// reports writes live reports with the given master.
func (s *site) reports(master string) {
	s.t.Helper()
	for _, node := range []string{"n1", "n2", "n3"} {
		server := fleet.InstanceReport{ID: "redis-main-6379", Group: "main", Kind: fleet.KindRedis, Redis: &fleet.RedisReport{Role: fleet.RoleReplica}}
		if node == master {
			server.Redis.Role = fleet.RoleMaster
		}
		value, err := json.Marshal(fleet.Report{Format: fleet.Format, Protocol: fleet.Protocol, Node: node, HTTP: "192.0.2.1:8008",
			At: time.Now(), Instances: []fleet.InstanceReport{server}})
		errtest.Must(s.t, err)
		entry, _, _ := s.client.Get(s.t.Context(), s.keys.Report(node))
		if entry.Session == "" {
			entry.Session, _ = s.client.CreateSession(s.t.Context(), node, time.Minute, 0)
		}
		if held, err := s.client.Acquire(s.t.Context(), s.keys.Report(node), value, entry.Session); !held {
			s.t.Fatal(err)
		}
	}
}

// TestPlan checks that plan lists each change with its effect and writes nothing.
func TestPlan(t *testing.T) {
	const other = "\n[[group]]\nname = \"other\"\nnodes = [\"n1\"]\nport = 7000\ntopology = \"replication\"\n"
	for name, tc := range map[string]struct {
		spec string
		code int
		want []string
	}{
		"nothing":     {strings.Replace(tuned, "64mb", "65536KB", 1), exitGood, nil},
		"live":        {tuned + "hz = 20\n", exitPending, []string{"main n1,n2,n3 config.hz: not set → 20 (live)"}},
		"a new group": {tuned + other, exitPending, []string{"other n1 create: replication at port 7000 (live)"}},
		"less memory": {strings.Replace(tuned, "64mb", "32mb", 1), exitPending,
			[]string{"main n1,n2,n3 config.maxmemory: 64mb → 32mb (live)", "main n1,n2,n3 keys may be evicted (moves data)"}},
		"durability": {strings.Replace(tuned, "[group.config]", "durability = \"bounded\"\n[group.config]", 1), exitPending,
			[]string{"main n1,n2,n3 config.min-replicas-max-lag: not set → 9 (live)", "main n1,n2,n3 config.min-replicas-to-write: not set → 1 (live)"}},
		"a restart": {tuned + "databases = 32\nhz = 20\n", exitPending,
			[]string{"main n1,n2,n3 config.databases: not set → 32 (restart)", "main n1,n2,n3 config.hz: not set → 20 (restart)", "main n1 switch over the master (failover)"}},
		"fewer databases":  {tuned + "databases = 4\n", exitOther, []string{"main (refused)"}},
		"another topology": {strings.Replace(tuned, "[group.config]", "topology = \"replication\"\n[group.config]", 1), exitOther, []string{"main (refused)"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := running(t, tuned)
			before, spec := s.raw(), file(t, "spec.toml", tc.spec)
			got := s.run("plan", spec, "--detailed-exitcode", "-o", "json")
			var p specdiff.Saved
			if err := json.Unmarshal([]byte(got.stdout), &p); err != nil || got.code != tc.code {
				t.Fatalf("%v: %+v", err, got)
			}
			var lines []string
			for _, l := range p.Lines {
				if lines = append(lines, l.String()); l.Reason == "" {
					t.Errorf("%s has no reason", l)
				}
			}
			if diff := cmp.Diff(tc.want, lines); diff != "" {
				t.Error(diff)
			}
			s.run("plan", spec).want(t, tc.code%exitPending, "fleet shop", "")
			if s.raw() != before {
				t.Error("something was written")
			}
		})
	}
}

// TestSavedPlan checks that a saved plan is applied without a prompt, or refused with what has
// changed since.
func TestSavedPlan(t *testing.T) {
	for name, tc := range map[string]struct {
		since func(*site)
		args  []string
		code  int
		want  string
	}{
		"as it was": {},
		"another operator was first": {since: func(s *site) {
			s.run("apply", file(t, "spec.toml", tuned+"hz = 20\n")).want(t, exitGood, "applied", "")
		},
			code: exitLocked, want: "the spec of group main was changed"},
		"the master has moved": {since: func(s *site) { s.reports("n2") }, code: exitLocked, want: "not planned: main n2 switch over the master"},
		"an operation has come": {since: func(s *site) { s.run("restart", "main", "--yes").want(t, exitGood, "submitted", "") },
			code: exitLocked, want: "is new"},
		"the group was made again": {since: func(s *site) { g := s.group("main"); g.ID = "new"; s.put(s.keys.Group("main"), g) },
			code: exitLocked, want: "the identity of group main was changed"},
		"another fleet of that name": {since: func(s *site) { s.put(s.keys.Control(), fleet.Control{Format: fleet.Format, FleetID: "new"}) },
			code: exitLocked, want: "the fleet's identity was changed"},
		"a flag of the plan": {args: []string{"--soak", "0s"}, code: exitUsage, want: "--soak is part of the plan"},
	} {
		t.Run(name, func(t *testing.T) {
			s, saved := running(t, tuned), filepath.Join(t.TempDir(), "plan")
			s.run("plan", file(t, "spec.toml", tuned+"databases = 32\n"), "--out", saved, "--soak", "7m").want(t, exitGood, "restart", "redfleet apply "+saved)
			if tc.since != nil {
				tc.since(s)
			}
			before := s.raw()
			s.run(append([]string{"apply", saved}, tc.args...)...).want(t, tc.code, "", tc.want)
			if tc.code != exitGood {
				if s.raw() != before {
					t.Error("something was written")
				}
				return
			}
			if op := onlyRequest(t, s); op.Kind != fleet.OperationRollout || op.Rollout.Soak.Std() != 7*time.Minute || s.spec().Spec.Groups[0].Config.Value("databases") != "32" {
				t.Errorf("the request is %+v", op)
			}
			again := s.run("apply", saved)
			if again.want(t, exitLocked, "", "has changed since"); strings.Contains(again.stderr, "identity") {
				t.Error(again.stderr)
			}
		})
	}
}

// TestPlansAsPeopleSaveThem checks that UTF-16 from a shell redirect is accepted, and invalid plans
// get clear errors.
func TestPlansAsPeopleSaveThem(t *testing.T) {
	s, spec := newSite(t), file(t, "spec.toml", shopSpec)
	plan := s.run("plan", spec, "-o", "json").stdout
	s.run("apply", file(t, "plan", plan[:len(plan)/2])).want(t, exitOther, "", "neither a TOML spec nor a complete plan")
	s.run("apply", file(t, "plan", `{"fleet": {"name": "shop"}}`)).want(t, exitOther, "", "is JSON but not a plan")
	s.run("apply", file(t, "plan", `{"plan_format": 2, "lines": 7}`)).want(t, exitOther, "", "by a newer redfleet")
	s.run("plan", file(t, "plan", plan)).want(t, exitOther, "", "pass a TOML spec")
	s.run("plan", spec, "--out", spec).want(t, exitUsage, "", "is the spec itself")
	wide := []byte{0xff, 0xfe}
	for _, u := range utf16.Encode([]rune(strings.ReplaceAll(plan, "\n", "\r\n"))) {
		wide = append(wide, byte(u), byte(u>>8))
	}
	s.run("apply", file(t, "plan", string(wide))).want(t, exitGood, "+ main", "")
}

func TestNoPasswordInPlansOrRevisions(t *testing.T) {
	s, saved := newSite(t), filepath.Join(t.TempDir(), "plan")
	spec := file(t, "spec.toml", shopSpec+"password = { file = \""+file(t, "password", planted)+"\" }\n")
	s.run("plan", spec, "--out", saved, "--key", s.keyFile).want(t, exitGood, "create: ", "")
	s.run("apply", saved).want(t, exitGood, "applied", "")
	plan, err := os.ReadFile(saved)
	all, sealed := string(plan)+s.run("spec", "show", "1", "-o", "json").stdout, s.spec().Passwords["main"]
	if err != nil || sealed == "" || strings.Contains(all, planted) || strings.Contains(all, sealed) {
		t.Errorf("%v: %s", err, all)
	}
}

// TestWhatCannotBeRestarted checks that apply and restart refuse for the same reasons.
func TestWhatCannotBeRestarted(t *testing.T) {
	for want, spec := range map[string]string{
		"no other server can take":  shopSpec + "topology = \"replication\"\n",
		"down_after is below 3s":    shopSpec + "sentinel.down_after = \"2s\"\n",
		"would refuse writes while": shopSpec + "config.min-replicas-to-write = 2\n",
	} {
		s := running(t, spec)
		s.run("apply", "--yes", file(t, "spec.toml", spec+"config.databases = 32\n")).want(t, exitOther, "", want)
		s.run("restart", "--all", "--yes").want(t, exitOther, "", want)
	}
	s := running(t, shopSpec+"config.min-replicas-to-write = 2\n")
	s.run("apply", "--yes", file(t, "spec.toml", shopSpec+"config.databases = 32\n")).want(t, exitOther, "", "in a separate apply")
}

func TestRestart(t *testing.T) {
	s := running(t, tuned)
	s.run("restart").want(t, exitUsage, "", "group names or --all")
	s.run("restart", "mian").want(t, exitUsage, "", "did you mean")
	s.run("restart", "main", "--max-unavailable", "0").want(t, exitUsage, "", "between 1 and 25")
	s.run("restart", "main").want(t, exitPending, "", "Each master is switched over")
	s.run("restart", "main", "main", "--yes").want(t, exitGood, "submitted", "")
	op := onlyRequest(t, s)
	if !op.Rollout.Again || len(op.Groups) != 1 {
		t.Errorf("%+v", op)
	}
	s.run("operations", "abort").want(t, exitGood, "aborted", "")
}

// TestApplyDuringARollout checks that the same spec waits for the open rollout, and a different
// spec supersedes it.
func TestApplyDuringARollout(t *testing.T) {
	s, next := running(t, tuned), file(t, "spec.toml", tuned+"databases = 32\n")
	s.run("apply", next).want(t, exitPending, "with a rolling restart", "needs a rolling restart")
	s.run("apply", next, "--yes").want(t, exitGood, "applied", "")
	s.run("apply", next).want(t, exitGood, "nothing to change", "")
	op := onlyRequest(t, s)
	op.Phase, op.Halted, op.Waits = fleet.OperationCanary, true, "halted: it broke"
	s.put(s.keys.Operation(op.ID), op)
	s.run("apply", next, "--wait").want(t, exitCheckFailed, "", "has halted: it broke")
	s.run("plan", file(t, "spec.toml", tuned)).want(t, exitGood, "supersedes the rollout", "")
	s.run("spec", "revert", "--yes").want(t, exitGood, "with a rolling restart", "")
	if got := s.run("operations", "-o", "json").stdout; strings.Count(got, `"kind": "rollout"`) != 2 {
		t.Error(got)
	}
}

// TestApplyRefusesDaemonsBefore060 checks that no setting is written that such a daemon would ignore.
func TestApplyRefusesDaemonsBefore060(t *testing.T) {
	s, next := running(t, tuned), file(t, "spec.toml", tuned+"hz = 21\n")
	s.put(s.keys.Report("n2"), fleet.Report{Format: fleet.Format, Node: "n2", At: time.Now()})
	session := errtest.Value(s.client.CreateSession(t.Context(), "c1", time.Minute, 0))
	_, err := s.client.Txn(t.Context(), consul.Lock(s.keys.Lease(), []byte("c1"), session)) // without a protocol
	errtest.Must(t, err)
	before := s.raw()
	for _, args := range [][]string{{"plan", next}, {"apply", next, "--yes"}} {
		s.run(args...).want(t, exitOther, "", "older than 0.6.0: coordinator c1, the agent on n2; upgrade the fleet to 0.6.0")
	}
	if s.raw() != before {
		t.Error("the records have changed")
	}

	keepsGroupRecords(t, s.client, "c1", s.keys.Lease())
	s.reports("n1")
	s.run("apply", next, "--yes").want(t, exitGood, "applied", "")
}
