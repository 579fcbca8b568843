package deploy

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/admin/admintest"
	"github.com/redfleet/redfleet/admin/join"
	"github.com/redfleet/redfleet/admin/setup"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

const mainGroup = "[[group]]\nname = 'main'\nnodes = ['n1', 'n2', 'n3']\ndurability = 'fast'\n"

func parseGroups(t *testing.T, groups string) fleet.Spec {
	t.Helper()
	spec, _, err := specfile.ParseSpec(setup.SpecFile, []byte("[fleet]\nname = 'shop'\n"+groups))
	errtest.Must(t, err)
	return spec
}

// store makes groups the fleet's serving groups, as if command had written the spec.
func store(s *admintest.Site, command, groups string) {
	s.T.Helper()
	e, spec := s.Editor(), parseGroups(s.T, groups)
	e.Action = command
	errtest.Must(s.T, e.Put(s.T.Context(), fleet.SpecRecord{Format: fleet.Format, Spec: spec}))
	for _, g := range spec.Groups {
		s.Put(s.Keys.Group(g.Name), fleet.Group{Format: fleet.Format, ID: g.Name, Name: g.Name, Topology: g.Topology,
			Phase: fleet.PhaseServing, TLS: g.InitialTLSMode()})
	}
}

// runWith returns a run that has read the fleet and a spec file with these groups. Its hosts n1 to n4 are serving.
func runWith(s *admintest.Site, groups string, edits ...func(*run)) *run {
	t := s.T
	t.Helper()
	r := &run{session: &session{directory: newDirectory(t.TempDir()), entry: &host{consul: s.Consul}, ui: &admintest.Recorder{}},
		formed: true, request: Request{Yes: true, Timeout: time.Minute}}
	r.Fleet, r.hosts.Consul.Address = "shop", "127.0.0.1:8500"
	for i := range 4 {
		h := specfile.Host{Name: fmt.Sprint("n", i+1), Roles: []string{specfile.RoleNode}}
		r.hosts.Hosts = append(r.hosts.Hosts, h)
		r.all = append(r.all, &host{Host: h, facts: facts{active: []string{join.AgentUnit}}})
	}
	for _, edit := range edits {
		edit(r)
	}
	errtest.Must(t, os.WriteFile(r.path(setup.SpecFile), []byte("[fleet]\nname = 'shop'\n"+groups), 0o600))
	errtest.Must(t, r.readInputs(t.Context()))
	errtest.Must(t, r.readFleet(t.Context()))
	errtest.Must(t, r.completeSpec())
	r.result = r.describe()
	return r
}

func n4IsNew(r *run) { r.all[3].facts.active = nil }

func TestADryRunExplainsRefusals(t *testing.T) {
	t.Parallel()
	s := admintest.NewSite(t)
	store(s, "apply", mainGroup)
	const want = `group "main": port is 6379, not 7000: clients and sentinels identify each server by its port`
	grown := strings.Replace(mainGroup, "'n3'", "'n3', 'n4'", 1)
	for name, r := range map[string]*run{
		"all nodes have joined": runWith(s, mainGroup+"port = 7000"),
		"a node is new":         runWith(s, grown+"port = 7000", n4IsNew),
	} {
		if err := r.planSpec(t.Context()); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v", name, err)
		}
	}
	r := runWith(s, grown, n4IsNew)
	if err := r.planSpec(t.Context()); err != nil || !strings.Contains(fmt.Sprint(r.result.Spec), "compared once n4 can run") {
		t.Errorf("a new member: %v, %q", err, r.result.Spec)
	}
}

func TestADryRunNamesRisks(t *testing.T) {
	t.Parallel()
	s := admintest.NewSite(t)
	store(s, "apply", mainGroup+"backup = { to = '/mnt/backups', every = '1d' }")
	r := runWith(s, mainGroup)
	errtest.Must(t, r.planSpec(t.Context()))
	if !strings.Contains(fmt.Sprint(r.result.Notes), "Group main: backup") {
		t.Errorf("the notes do not say that the backups end: %q", r.result.Notes)
	}
}

func TestARestoredGroupNeedNotBeListed(t *testing.T) {
	t.Parallel()
	const staging = "[[group]]\nname = 'staging'\nnodes = ['n1', 'n2', 'n3']\nport = 6389\nsentinel.port = 26389\n"
	for command, kept := range map[string]bool{"restore": true, "apply": false} {
		s := admintest.NewSite(t)
		store(s, "apply", mainGroup)
		store(s, command, mainGroup+staging)
		store(s, "apply", mainGroup+"on_drift = 'revert'\n"+staging)
		r := runWith(s, mainGroup)
		err, named := r.planSpec(t.Context()), strings.Contains(fmt.Sprint(r.result.Notes), "(staging)")
		if (err == nil) != kept || named != kept {
			t.Errorf("a group from %s: %v, %q", command, err, r.result.Notes)
		}
	}
}

func TestACorrectedLimitPrecedesAReplacement(t *testing.T) {
	t.Parallel()
	s := admintest.NewSite(t)
	const other = "[[group]]\nname = 'other'\nnodes = ['n1', 'n2']\nport = 6389\nsentinel.port = 26389\n"
	store(s, "apply", mainGroup+"config.maxmemory = '12gb'\n"+other)
	corrected := strings.Replace(mainGroup, "n3", "n4", 1) + "config = { maxmemory = '1gb', io-threads = 2 }\n" +
		other + "config.maxmemory = '1gb'"
	r := runWith(s, corrected, n4IsNew, func(r *run) { r.all[3].Replaces = "n3" })
	errtest.Must(t, r.applySyncSettings(t.Context()))
	want := parseGroups(t, mainGroup+"config.maxmemory = '1gb'\n"+other)
	if got := s.Spec().Spec; fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("only the limit of the dead host's group may change; got\n%+v, want\n%+v", got, want)
	}
	if _, differs := runWith(s, mainGroup+"config.maxmemory = '2gb'\n"+other).specForNewHosts(); differs {
		t.Error("without a new host, the spec is applied in two steps")
	}
}

func TestAGroupNeedsOnlyANameAndItsNodes(t *testing.T) {
	t.Parallel()
	s := admintest.NewSite(t)
	store(s, "apply", mainGroup+"tls = 'on'")
	const bare = "[[group]]\nname = '%s'\nnodes = ['n1', 'n2', 'n3']\n"
	r := runWith(s, fmt.Sprintf(bare+bare+bare, "cart", "main", "open"), func(r *run) {
		r.hosts.Secure, r.hosts.PlaintextGroups = true, []string{"open"}
	})
	var got []string
	for _, g := range r.spec.Groups {
		got = append(got, fmt.Sprintf("%s:%d tls=%s", g.Name, g.Port, g.TLS))
	}
	if want := "[cart:6389 tls=on main:6379 tls=on open:6399 tls=]"; fmt.Sprint(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if !strings.Contains(fmt.Sprint(r.result.Notes), `group cart gets tls = "on"`) {
		t.Errorf("the notes are %q", r.result.Notes)
	}
	if r = runWith(s, mainGroup); r.spec.Groups[0].TLS != fleet.TLSOn {
		t.Error("removing secure from hosts.toml would end the group's TLS")
	}
}

func TestPullWritesAShortSpecThatChangesNothing(t *testing.T) {
	t.Parallel()
	s := admintest.NewSite(t)
	store(s, "apply", mainGroup+"[[group]]\nname = 'cart'\nnodes = ['n1', 'n2', 'n3']\ntls = 'on'\n")
	s.Put(s.Keys.Group("main"), fleet.Group{Format: fleet.Format, ID: "main", Name: "main", Topology: fleet.Sentinel,
		Phase: fleet.PhaseServing, MemoryLimit: 512 << 20})
	_, groups, _ := strings.Cut(string(errtest.Value(pulledSpec(s.Editor().Records))), "name = \"shop\"\n")
	const want = `[[group]] name = "main" nodes = ["n1", "n2", "n3"] port = 6379 tls = "off" durability = "fast" ` +
		`[group.sentinel] port = 26379 [group.config] maxmemory = "512mb" ` +
		`[[group]] name = "cart" nodes = ["n1", "n2", "n3"] port = 6389 tls = "on" durability = "fast" ` +
		`[group.sentinel] port = 26389 [group.config] maxmemory = "0"`
	if got := strings.Join(strings.Fields(groups), " "); got != want {
		t.Errorf("got\n%s, want\n%s", got, want)
	}
	r := runWith(s, groups)
	if err := r.planSpec(t.Context()); err != nil || r.result.Changed || !(&puller{session: r.session}).hasSpecOf(r.state) {
		t.Errorf("the pulled spec differs from the fleet's: %v, %q", err, r.result.Spec)
	}
}
