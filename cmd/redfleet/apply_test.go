package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/internal/dcs/devconsul/devconsultest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// devFaults returns faults that fail all requests under path, if it is set.
func devFaults(path string) devconsultest.Faults {
	if path == "" {
		return devconsultest.Faults{}
	}
	return devconsultest.Faults{Path: path, Error: 500}
}

const planted = "planted-Secret_42"

func TestApply(t *testing.T) {
	s := newSite(t)
	spec := file(t, "spec.toml", shopSpec)
	s.run("apply", spec).want(t, exitGood, "+ main", "")
	if diff := cmp.Diff(shopRecord().Spec, s.spec().Spec); diff != "" {
		t.Errorf("in Consul is another spec: %s", diff)
	}
	s.run("apply", spec).want(t, exitGood, "nothing to change", "")

	more := shopSpec + "\n[[group]]\nname = \"other\"\nnodes = [\"n1\"]\nport = 7000\ntopology = \"replication\"\n"
	s.run("apply", file(t, "spec.toml", more)).want(t, exitGood, "+ other", "")
	if len(s.spec().Spec.Groups) != 2 {
		t.Errorf("groups: %+v", s.spec().Spec.Groups)
	}
}

func TestApplyRefuses(t *testing.T) {
	tests := map[string]struct {
		before func(s *site)
		spec   string
		args   []string
		code   int
		want   string
	}{
		"a bad spec":  {nil, strings.Replace(shopSpec, "nodes", "noods", 1), nil, exitOther, "spec.toml:6"},
		"a change":    {serving, shopSpec + "[group.sentinel]\nmaster_name = \"m\"\n", nil, exitOther, "sentinel.master_name is main, not m: clients look up"},
		"a removal":   {serving, strings.Replace(shopSpec, `"main"`, `"new"`, 1), nil, exitOther, "redfleet group remove main"},
		"a port":      {serving, shopSpec + "port = 7000\n", nil, exitOther, "redfleet group remove, then apply"},
		"a lost spec": {elected, shopSpec, nil, exitOther, "a record of this group but no spec"},
		"no node of the group": {
			nil, shopSpec, []string{"--initial-master", "n9"}, exitUsage, `not on "n9"`},
		"no such group": {
			nil, shopSpec, []string{"--initial-master", "other=n1"}, exitUsage, `no group "other"`},
		"elected already": {
			func(s *site) { applied(s); elected(s) }, shopSpec, []string{"--initial-master", "n2"}, exitUsage, "already elected its initial master"},
		"a mistyped group to set again": {serving, shopSpec, []string{"--settings", "mian"}, exitUsage, "did you mean"},
		"a mistyped group to recreate":  {applied, shopSpec, []string{"--remake", "mian"}, exitUsage, "did you mean"},
		"another fleet":                 {nil, shopSpec, []string{"--fleet", "store"}, exitUsage, `spec of fleet "shop"`},
		"no password file": {
			nil, shopSpec + "password = { file = \"/no/such/file\" }\n", nil, exitOther, "/no/such/file"},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			if tc.before != nil {
				tc.before(s)
			}
			before := s.raw()
			s.run(append([]string{"apply", file(t, "spec.toml", tc.spec)}, tc.args...)...).want(t, tc.code, "", tc.want)
			if diff := cmp.Diff(before, s.raw()); diff != "" {
				t.Errorf("something was written: %s", diff)
			}
		})
	}
}

// serving stores the records of a serving group.
func serving(s *site) { applied(s); elected(s) }

func applied(s *site) { s.put(s.keys.Spec(), shopRecord()) }

func elected(s *site) {
	s.put(s.keys.Group("main"), fleet.Group{Format: fleet.Format, ID: "g", Name: "main", Topology: fleet.Sentinel,
		Decision: fleet.Decision{Node: "n1", Reason: "first by name"}, Phase: fleet.PhaseServing})
}

// generated stores planted as the group's encrypted password.
func generated(s *site) {
	password, err := secret.NewPassword(planted)
	errtest.Must(s.t, err)
	sealed, err := secret.Encrypt(s.key.Recipient(), password)
	errtest.Must(s.t, err)
	s.put(s.keys.Secret("main"), fleet.Secret{Format: fleet.Format, Group: "main", GroupID: "g", Version: 1, Recipient: s.key.Recipient(), Sealed: sealed})
}

func TestApplyInitialMaster(t *testing.T) {
	s := newSite(t)
	applied(s)
	spec := file(t, "spec.toml", shopSpec)
	s.run("apply", spec, "--initial-master", "n2").want(t, exitGood, "n2", "")
	if got := s.spec().InitialMaster["main"]; got != "n2" {
		t.Errorf("the answer in Consul is %q", got)
	}
	s.run("apply", spec, "--initial-master", "main=n2").want(t, exitGood, "nothing to change", "")
}

// TestApplyComparesAGeneratedPassword checks that a password file added later must match the
// generated password.
func TestApplyComparesAGeneratedPassword(t *testing.T) {
	s := newSite(t)
	applied(s)
	elected(s)
	generated(s)
	from := file(t, "password", "another-one\n")
	spec := file(t, "spec.toml", shopSpec+"password = { file = \""+from+"\" }\n")
	s.run("apply", spec).want(t, exitOther, "", "does not match the current password")
	errtest.Must(t, os.WriteFile(from, []byte(planted), 0o600))
	s.run("apply", spec).want(t, exitGood, "applied", "")
	s.run("apply", spec).want(t, exitGood, "nothing to change", "")
	s.run("apply", file(t, "spec.toml", shopSpec)).want(t, exitGood, "applied", "")
}

func TestApplySealsThePassword(t *testing.T) {
	s := newSite(t)
	password := file(t, "password", planted+"\n")
	spec := file(t, "spec.toml", shopSpec+"password = { file = \""+password+"\" }\n")
	out := s.run("apply", spec)
	out.want(t, exitGood, "from "+password, "")
	if text := out.stdout + out.stderr + s.raw(); strings.Contains(text, planted) {
		t.Error("the password is on the screen or in Consul")
	}
	got, err := s.key.Decrypt(s.spec().Passwords["main"], s.key.Recipient())
	if err != nil || got.Reveal() != planted {
		t.Errorf("what was sealed does not open: %v", err)
	}
	s.run("apply", spec).want(t, exitGood, "nothing to change", "")

	errtest.Must(t, os.WriteFile(password, []byte("another-one"), 0o600))
	// The password and key can be corrected until they are in use.
	s.run("apply", spec).want(t, exitGood, "main", "")
	if got, err := s.key.Decrypt(s.spec().Passwords["main"], s.key.Recipient()); err != nil || got.Reveal() != "another-one" {
		t.Errorf("the corrected password does not open: %v", err)
	}
	elected(s)
	errtest.Must(t, os.WriteFile(password, []byte("a-third-one"), 0o600))
	s.run("apply", spec).want(t, exitOther, "", "does not match the current password")
	changed := file(t, "spec.toml", shopSpec+"password = { file = \""+password+"\" }\n[group.config]\nmaxmemory = \"1gb\"\n")
	s.run("apply", changed).want(t, exitOther, "", "does not match the current password")

	s.keyFile = filepath.Join(t.TempDir(), "other.key")
	other, err := secret.GenerateKey()
	errtest.Must(t, err)
	errtest.Must(t, other.WriteKey(s.keyFile))
	s.run("apply", spec).want(t, exitOther, "", other.Recipient())
	s.keyFile = filepath.Join(t.TempDir(), "shop2.key")
	errtest.Must(t, other.ForFleet("shop2").WriteKey(s.keyFile))
	third := file(t, "spec.toml", strings.Replace(shopSpec, "shop", "shop3", 1)+"password = { file = \""+password+"\" }\n")
	s.run("apply", third).want(t, exitOther, "", `the key belongs to fleet "shop2", not "shop3"`)
}

// TestInitialMasterAfterAnElectionThatStopped covers an election blocked by newly found data.
func TestInitialMasterAfterAnElectionThatStopped(t *testing.T) {
	s := newSite(t)
	applied(s)
	s.put(s.keys.Group("main"), fleet.Group{Format: fleet.Format, ID: "g", Name: "main", Topology: fleet.Sentinel,
		Decision: fleet.Decision{Node: "n1"}, Phase: fleet.PhaseStarting, WhyWaiting: "say which one counts"})
	s.run("apply", file(t, "spec.toml", shopSpec), "--initial-master", "n2").want(t, exitGood, "n2", "")
	if got := s.spec().InitialMaster["main"]; got != "n2" {
		t.Errorf("the answer in Consul is %q", got)
	}
}

func TestSpecCheck(t *testing.T) {
	tests := map[string]struct {
		spec  string
		code  int
		wants []string
	}{
		"good":      {shopSpec, exitGood, nil},
		"typo":      {strings.Replace(shopSpec, "nodes", "nodess", 1), exitOther, []string{"spec.toml:6: ", "did you mean nodes?"}},
		"two typos": {shopSpec + "prot = 1\nengin = \"x\"\n", exitOther, []string{"spec.toml:7: ", "spec.toml:8: ", "2 errors"}},
		"a directive that the engine does not know": {
			shopSpec + "[group.config]\nappendonly = \"yes\"\nmaxmemry = \"1gb\"\n", exitOther,
			[]string{"spec.toml:9: group[0].config.maxmemry", "did you mean maxmemory?"}},
		"a value that the engine refuses": {
			shopSpec + "[group.config]\nmaxmemory = \"lots\"\n", exitOther, []string{"spec.toml:8: ", "memory value"}},
		"a directive that redfleet owns": {
			shopSpec + "[group.config]\nrequirepass = \"x\"\n", exitOther, []string{"spec.toml:8: ", "password"}},
		"two sentinels are a warning": {
			shopSpec + "[group.sentinel]\nnodes = [\"n1\", \"n2\"]\n", exitGood, []string{"warning: "}},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			out := redfleet(t, "spec", "check", file(t, "spec.toml", tc.spec))
			out.want(t, tc.code, "", "")
			for _, want := range tc.wants {
				if !strings.Contains(out.stderr, want) {
					t.Errorf("stderr does not say %q:\n%s", want, out.stderr)
				}
			}
		})
	}
}

func TestSpecCheckWithoutAnEngine(t *testing.T) {
	spec := file(t, "spec.toml", shopSpec+"[group.config]\nmaxmemory = \"1gb\"\n")
	redfleet(t, "spec", "check", spec, "--redis-server", "/no/such/redis-server").
		want(t, exitGood, "is valid", `not checked: the directives of group "main"`)
	redfleet(t, "spec", "check", "/no/such/spec.toml").want(t, exitOther, "", "/no/such/spec.toml")
}

// TestApplyWhatRuns checks that a setting accepted by an earlier release stays valid for existing
// groups, but not for new ones.
func TestApplyWhatRuns(t *testing.T) {
	s := newSite(t)
	const twice = "[group.config]\nmaxmemory = [\"512mb\", \"1gb\"]\n"
	rec := shopRecord()
	rec.Spec.Groups[0].Config = fleet.Directives{"maxmemory": {"512mb", "1gb"}}
	s.put(s.keys.Spec(), rec)
	old := file(t, "spec.toml", shopSpec+twice)
	s.run("apply", old).want(t, exitGood, "nothing to change", "the group already has this setting")
	redfleet(t, "spec", "check", old).want(t, exitOther, "", "only the last item of this list would apply")
	redfleet(t, "spec", "check", file(t, "spec.toml", shopSpec+"[group.config]\nsave = [\"900 1\", \"\"]\n")).
		want(t, exitGood, "is valid", "the empty value cancels the values before it")
	more := shopSpec + twice + "\n[[group]]\nname = \"other\"\nnodes = [\"n1\"]\nport = 7000\ntopology = \"replication\"\n"
	s.run("apply", file(t, "spec.toml", more+twice)).want(t, exitOther, "", "1 error")
	s.run("apply", file(t, "spec.toml", more)).want(t, exitGood, "+ other", "")
}

func TestCredentials(t *testing.T) {
	s := newSite(t)
	applied(s)
	s.run("credentials", "show", "main").want(t, exitOther, "", "no password yet")
	s.run("credentials", "show", "mian").want(t, exitUsage, "", `did you mean "main"?`)

	generated(s)
	if out := s.run("credentials", "show", "main"); out.stdout != planted+"\n" || out.stderr != "" || out.code != exitGood {
		t.Errorf("got %+v", out)
	}

	other, err := secret.GenerateKey()
	errtest.Must(t, err)
	right := s.key.Recipient()
	s.keyFile = filepath.Join(t.TempDir(), "other.key")
	errtest.Must(t, other.WriteKey(s.keyFile))
	out := s.run("credentials", "show", "main")
	out.want(t, exitOther, "", other.Recipient())
	out.want(t, exitOther, "", right)
	if out.stdout != "" {
		t.Errorf("with the wrong key stdout is %q", out.stdout)
	}
	if err := os.Chmod(s.keyFile, 0o644); err != nil { //nolint:gosec // what is refused
		t.Fatal(err)
	}
	s.run("credentials", "show", "main").want(t, exitOther, "", "chmod")
	s.keyFile = "/no/such/key"
	s.run("credentials", "show", "main").want(t, exitOther, "", "/no/such/key")
}
