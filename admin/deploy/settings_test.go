package deploy

import (
	"fmt"
	"maps"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/join"
	"github.com/redfleet/redfleet/admin/setup"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

const (
	twoHosts = `# Our hosts.
optional_client_certs = true
[[host]]
name = "n1"
address = "10.0.0.11"
roles = ["node", "coordinator", "proxy", "consul-server"]
zone = "a" # the first rack
[[host]]
name = "n2"
address = "10.0.0.12"
roles = ["node", "coordinator", "proxy"]
`
	allSettings = `[proxy]
max_clients = 5000 # measured
[backup]
s3_credentials_file = "secrets/backup.s3"
[[notify]]
name = "chat"
url_file = "hook.url"
min_severity = "notice"
`
	hookURL, s3Keys = "https://hooks.example.com/T0P-SECRET", "[default]\naws_secret_access_key = T0P-SECRET\n"
)

// model is a fleet directory and two hosts that have joined, on which deploy's and pull's decisions are carried out.
type model struct {
	t     *testing.T
	dir   string
	hosts []facts
}

func newModel(t *testing.T, settings string) *model {
	m := &model{t: t, dir: t.TempDir()}
	for i, zone := range []string{"a", ""} {
		name, address := fmt.Sprint("n", i+1), fmt.Sprint("10.0.0.1", i+1)
		proxy := join.ProxyBase(specfile.ProxyConfig{}, false)
		proxy.Fleet, proxy.Name, proxy.Address, proxy.OptionalClientCerts = "shop", name, address, true
		proxy.Consul.TokenFile = join.Etc + "/proxy.token"
		m.hosts = append(m.hosts, facts{active: []string{join.CoordinatorUnit, join.ProxyUnit}, files: map[string][]byte{
			join.Etc + "/agent.toml": []byte(specfile.CommentedAgent(specfile.AgentConfig{Node: name, Zone: zone})),
			coordinatorFile:          []byte(specfile.CommentedCoordinator(specfile.CoordinatorConfig{Fleet: "shop", Name: name})),
			proxyFile:                []byte(specfile.CommentedProxy(proxy))}})
	}
	m.write("hook.url", "\uFEFF"+hookURL+"\r\n\r\n")
	m.write("secrets/backup.s3", strings.ReplaceAll(s3Keys, "\n", "\r\n"))
	m.write(setup.HostsFile, twoHosts+settings)
	return m
}

func (m *model) write(name, content string) {
	errtest.Must(m.t, writePrivate(filepath.Join(m.dir, name), []byte(content)))
}

func (m *model) read(name string) string {
	return string(errtest.Value(os.ReadFile(filepath.Join(m.dir, name))))
}

func (m *model) editDirectory(old, next string) {
	m.write(setup.HostsFile, strings.Replace(m.read(setup.HostsFile), old, next, 1))
}

func (m *model) editHost(i int, path, old, next string) {
	m.t.Helper()
	if !strings.Contains(string(m.hosts[i].files[path]), old) {
		m.t.Fatalf("%s lacks %q", path, old)
	}
	m.hosts[i].files[path] = []byte(strings.Replace(string(m.hosts[i].files[path]), old, next, 1))
}

// connect reads the directory and the hosts.
func (m *model) connect() *session {
	m.t.Helper()
	s := &session{directory: newDirectory(m.dir), ui: admin.Unattended{}}
	errtest.Must(m.t, s.readHosts())
	for i, f := range m.hosts {
		for path, into := range map[string]any{join.Etc + "/agent.toml": &f.agent, coordinatorFile: &f.coordinator, proxyFile: &f.proxy} {
			errtest.Must(m.t, specfile.ParseSettings(path, f.files[path], into))
		}
		s.all = append(s.all, &host{Host: s.hosts.Hosts[i], facts: f})
	}
	return s
}

// deploy returns each host's change, or why the run stops.
func (m *model) deploy(request Request) (changes []string, _ error) {
	m.t.Helper()
	r := &run{session: m.connect(), request: request}
	if err := r.readSettings(); err != nil {
		return nil, err
	}
	if err := r.checkManualEdits(); err != nil {
		return nil, err
	}
	for _, h := range r.all {
		c, err := r.planSettings(h.Host, h.facts)
		if err != nil {
			return nil, err
		}
		maps.Copy(c.files, r.digestsAfter(h))
		for path, f := range c.files {
			if h.facts.files[path] = f.content; f.public && strings.Contains(string(f.content), "T0P-SECRET") {
				m.t.Errorf("every user can read the secret in %s", path)
			}
		}
		maps.DeleteFunc(h.facts.files, func(path string, _ []byte) bool { return slices.Contains(c.obsolete, path) })
		changes = append(changes, strings.Join(append([]string{c.String()}, c.losses...), "; "))
	}
	return changes, nil
}

func (m *model) wantChanges(want ...string) {
	m.t.Helper()
	if got, err := m.deploy(Request{}); err != nil || !slices.Equal(got, want) {
		m.t.Fatalf("got %q, %v; want %q", got, err, want)
	}
}

func (m *model) wantRefusal(want string) {
	m.t.Helper()
	if _, err := m.deploy(Request{}); !strings.Contains(fmt.Sprint(err), want) || strings.Contains(fmt.Sprint(err), "T0P-SECRET") {
		m.t.Fatalf("got the error %v; want %q, and no secret", err, want)
	}
}

func (m *model) pull() (notes string) {
	m.t.Helper()
	time.Sleep(time.Millisecond) // the resolution of the backups' names
	p := &puller{session: m.connect()}
	errtest.Must(m.t, p.pullSettings())
	return strings.Join(p.notes, "\n")
}

func TestDeployGivesTheDaemonsTheirSettings(t *testing.T) {
	t.Parallel()
	m := newModel(t, allSettings)
	const all = "set backup.s3_credentials_file, notify.chat and proxy.max_clients, restart the coordinator, reload the proxy"
	m.wantChanges(all, all)
	f := m.connect().all[1].facts
	receiver := f.coordinator.Notify[0]
	if string(f.files[receiver.URLFile]) != hookURL+"\n" || receiver.MinSeverity != "notice" ||
		string(f.files[f.coordinator.Backup.S3CredentialsFile]) != s3Keys {
		t.Errorf("the coordinator has %+v", f.coordinator)
	}
	if p := f.proxy; p.MaxClients != 5000 || p.Name != "n2" || p.InDoubt != specfile.InDoubtClose || p.Consul.TokenFile == "" {
		t.Errorf("the proxy has %+v", p)
	}
	m.wantChanges("", "")
	m.write("hook.url", hookURL+"2")
	m.wantChanges("set notify.chat, restart the coordinator", "set notify.chat, restart the coordinator")
}

func TestAnOmittedSettingStays(t *testing.T) {
	t.Parallel()
	m := newModel(t, allSettings)
	m.editHost(0, proxyFile, `# wait = "15s"`, `wait = "20s"`)
	m.editHost(0, coordinatorFile, "# [[notify]]", "[[notify]]\nname = 'own'\nurl = 'https://example.com'")
	errtest.Value(m.deploy(Request{}))
	m.write(setup.HostsFile, twoHosts)
	m.wantChanges("", "")
	if f := m.connect().all[0].facts; f.proxy.MaxClients != 5000 || f.proxy.Wait.String() != "20s" || len(f.coordinator.Notify) != 2 {
		t.Errorf("the host has %+v and %+v", f.proxy, f.coordinator)
	}

	m.write(setup.HostsFile, "notify = []\n"+twoHosts)
	const removed = "set notify.chat, restart the coordinator; no longer notify the receiver chat"
	m.wantChanges(removed, removed)
	if f := m.connect().all[0].facts; len(f.coordinator.Notify) != 1 || f.files[join.Etc+"/notify.chat.url"] != nil {
		t.Errorf("the host should keep only its own receiver, and no secret: %+v", f.coordinator.Notify)
	}
}

func TestASettingCanBeCleared(t *testing.T) {
	t.Parallel()
	m := newModel(t, "[proxy]\nprefer_local_reads = true\nin_doubt = 'error'\nvirtual_address = '10.0.0.10'\n"+
		"[backup]\ns3_credentials_file = 'secrets/backup.s3'")
	errtest.Value(m.deploy(Request{}))
	m.hosts[0].files[keepalivedFile] = []byte("10.0.0.10")
	m.write(setup.HostsFile, twoHosts+"[proxy]\nprefer_local_reads = false\nvirtual_address = ''\n[backup]\ns3_role = true")
	changes := errtest.Value(m.deploy(Request{}))
	f := m.connect().all[0].facts
	if f.proxy.PreferLocalReads || f.proxy.VirtualAddress != "" || f.coordinator.Backup != (specfile.BackupConfig{S3Role: true}) ||
		!strings.Contains(changes[0], "disable the address") || !strings.Contains(changes[0], "no longer serve clients at 10.0.0.10") {
		t.Errorf("after %q, the host has %+v and %+v", changes[0], f.proxy, f.coordinator)
	}
}

func TestManualEditsStopDeployAndArePulled(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		path, old, next, refusal string
		// pulled is a part of the file in the directory afterwards.
		file, pulled string
	}{
		"an option": {proxyFile, "max_clients = 5000", "max_clients = 4321", "n1: proxy.max_clients is 4321, and would be 5000",
			setup.HostsFile, "[proxy]\nmax_clients = 4321\n"},
		"a secret": {join.Etc + "/backup.s3", "SECRET", "SECRET-2", "n1: backup.s3_credentials_file differs",
			"secrets/backup.s3", "SECRET-2"},
		"a receiver": {coordinatorFile, `# timeout = "10s"`, `timeout = "3s"`, "n1: notify.chat.timeout differs",
			setup.HostsFile, "name = \"chat\"\nmin_severity = \"notice\"\ntimeout = \"3s\"\nurl_file = \"hook.url\"\n"},
		"client certificates": {proxyFile, "optional_client_certs = true", "", "n1: optional_client_certs is false, and would be true",
			setup.HostsFile, "optional_client_certs = false\n"},
		"a zone": {join.Etc + "/agent.toml", `zone = "a"`, `zone = "b"`, `n1: zone is "b", and would be "a"`,
			setup.HostsFile, `zone = "b" # the first rack`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newModel(t, allSettings)
			errtest.Value(m.deploy(Request{}))
			m.editHost(0, c.path, c.old, c.next)
			m.wantRefusal(c.refusal)
			m.pull()
			if hosts := m.read(setup.HostsFile); !strings.Contains(m.read(c.file), c.pulled) || strings.Contains(hosts, "T0P-SECRET") ||
				!strings.Contains(hosts, "# measured") {
				t.Errorf("want %q in %s; hosts.toml is:\n%s", c.pulled, c.file, hosts)
			}
			if notes := m.pull(); notes != "" {
				t.Errorf("a second pull: %s", notes)
			}
			if changes, err := m.deploy(Request{}); err != nil || changes[0] != "" {
				t.Errorf("after the pull: %q, %v", changes, err)
			}
		})
	}
}

func TestAManualEditCanBeOverwritten(t *testing.T) {
	t.Parallel()
	for name, allow := range map[string]func(*model) Request{
		"with the flag": func(*model) Request { return Request{Revert: true} },
		"after a pull":  func(m *model) Request { m.pull(); m.editDirectory("4321", "5000"); return Request{} },
	} {
		m := newModel(t, "[proxy]\nmax_clients = 5000\n")
		m.editHost(1, proxyFile, "# max_clients = 20000", "max_clients = 4321") // before deploy has ever set it
		m.wantRefusal("n2: proxy.max_clients is 4321")
		if _, err := m.deploy(allow(m)); err != nil || m.connect().all[1].facts.proxy.MaxClients != 5000 {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestPullTakesOverSettingsThatWereMadeManually(t *testing.T) {
	t.Parallel()
	m := newModel(t, "")
	for i := range m.hosts {
		m.editHost(i, coordinatorFile, "# [[notify]]", "[[notify]]\nname = 'ops'\nurl_file = '/etc/redfleet/notify.url'")
		m.hosts[i].files[join.Etc+"/notify.url"] = []byte(hookURL)
		m.editHost(i, proxyFile, `# wait = "15s"`, `wait = "20s"`)
		m.editHost(i, proxyFile, `# hostname = "n1.example.com"`, fmt.Sprintf(`hostname = "n%d.example.com"`, i+1))
		m.editHost(i, proxyFile, "# virtual_address", "virtual_address")
	}
	notes := m.pull()
	want := twoHosts + "\n[proxy]\nwait = \"20s\"\n\n[[notify]]\nname = \"ops\"\nurl_file = \"secrets/notify.ops.url\"\n"
	if got := m.read(setup.HostsFile); got != want || m.read("secrets/notify.ops.url") != hookURL+"\n" {
		t.Errorf("got\n%s", got)
	}
	if !strings.Contains(notes, "proxy.hostname was not pulled") || !strings.Contains(notes, "proxy.virtual_address was not pulled") {
		t.Errorf("the notes are: %s", notes)
	}
	m.wantChanges("", "")
}

func TestPullKeepsAWebhookURLOutOfHostsToml(t *testing.T) {
	t.Parallel()
	m := newModel(t, "")
	m.editHost(0, coordinatorFile, "# [[notify]]", "[[notify]]\nname = 'ops'\nurl = '"+hookURL+"'")
	m.pull()
	if hosts := m.read(setup.HostsFile); strings.Contains(hosts, hookURL) || m.read("secrets/notify.ops.url") != hookURL+"\n" {
		t.Errorf("got\n%s", hosts)
	}
	m.wantChanges("set notify.ops, restart the coordinator", "set notify.ops, restart the coordinator")
}

func TestPullRestoresTheSecretsOfACheckout(t *testing.T) {
	t.Parallel()
	m := newModel(t, allSettings)
	errtest.Value(m.deploy(Request{}))
	m.dir = t.TempDir()
	m.write(setup.HostsFile, twoHosts+allSettings)
	m.wantRefusal("secrets/backup.s3 does not exist; create it with mode 0600 or, if it has been deployed, fetch it with: redfleet pull")
	if m.pull(); m.read(setup.HostsFile) != twoHosts+allSettings {
		t.Errorf("pull has changed hosts.toml:\n%s", m.read(setup.HostsFile))
	}
	m.wantChanges("", "")
}

func TestGitIgnoresTheSecretFiles(t *testing.T) {
	t.Parallel()
	m := newModel(t, strings.Replace(allSettings, "hook.url", "my hook[1].url", 1))
	errtest.Must(t, m.connect().ignoreSecrets())
	git := exec.Command("sh", "-c", "git init -q && git check-ignore hosts.toml secrets/backup.s3 'my hook[1].url' "+pulledFile)
	git.Dir, git.Env = m.dir, []string{"PATH=" + os.Getenv("PATH")}
	if out, err := git.Output(); string(out) != "secrets/backup.s3\nmy hook[1].url\n"+pulledFile+"\n" {
		t.Errorf("Git ignores %q (%v)", out, err)
	}
}

func TestUnusableSecretFiles(t *testing.T) {
	t.Parallel()
	for want, edit := range map[string]func(*model){
		"no file has this path": func(m *model) { m.editDirectory("hook.url", hookURL) },
		"hook.url is empty":     func(m *model) { m.write("hook.url", "\r\n") },
		"invalid webhook URL":   func(m *model) { m.write("hook.url", "T0P-SECRET") },
		"chmod 600":             func(m *model) { errtest.Must(t, os.Chmod(filepath.Join(m.dir, "hook.url"), 0o644)) },
		"does not fit the host's settings: proxy.group_buffer_mb": func(m *model) {
			m.editHost(0, proxyFile, "# group_buffer_mb = 1024", "group_buffer_mb = 200")
			m.editDirectory("max_clients = 5000", "client_buffer_mb = 500")
		},
	} {
		m := newModel(t, allSettings)
		edit(m)
		m.wantRefusal(want)
	}
}

func TestAnOutdatedCopyDoesNotRestoreASecret(t *testing.T) {
	t.Parallel()
	values := func(url string) map[string]string {
		return (&directory{settings: specfile.Settings{"notify.chat.url_file": url}}).values()
	}
	changed := record{}.next("", values(hookURL), "ana", time.Time{}).next("", values("new"), "ana", time.Time{})
	if got := changed.reverted(1, values(hookURL)); len(got) != 1 || strings.Contains(fmt.Sprint(changed, got), "T0P-SECRET") {
		t.Errorf("got %q from %+v", got, changed)
	}
}

func TestDaemonsOf060GetNoNewerKey(t *testing.T) {
	t.Parallel()
	h := &host{Host: specfile.Host{Name: "n1"}}
	for _, c := range []struct {
		key      string
		protocol int
		refused  bool
	}{
		{"notify.chat.min_severity", 0, true}, {"proxy.group.main.serve_stale_reads", 0, true},
		{"notify.chat.min_severity", fleet.Protocol, false}, {"proxy.max_clients", 0, false},
	} {
		state := fleet.State{Reports: map[string]fleet.ReportRecord{"n1": {Report: fleet.Report{Protocol: c.protocol}}}}
		if err := checkVersion(h, settingsChange{values: specfile.Settings{c.key: "x"}}, state); (err != nil) != c.refused {
			t.Errorf("%+v: %v", c, err)
		}
	}
	if checkVersion(h, settingsChange{values: specfile.Settings{"notify.chat.kinds": `["failover", "alert"]`}},
		fleet.State{Reports: map[string]fleet.ReportRecord{"n1": {}}}) == nil {
		t.Error("a newer kind of events is accepted")
	}
}

func TestTheVirtualAddress(t *testing.T) {
	t.Parallel()
	d, h := deployed(t)
	d.hosts.Proxy.VirtualAddress = "10.0.0.10"
	for flags, want := range map[string]string{
		"":                            "--virtual-address 10.0.0.10 --install-keepalived",
		"--virtual-address=10.0.0.99": "--proxy-key proxy-key --virtual-address=10.0.0.99",
		"--local":                     "--proxy-key proxy-key --local",
	} {
		h.JoinFlags = strings.Fields(flags)
		if got := strings.Join(errtest.Value(d.joinInput(h.Host, h.facts)).command, " "); !strings.HasSuffix(got, want) {
			t.Errorf("with join_flags %q: %s", flags, got)
		}
	}
	h.JoinFlags, h.facts.networks = nil, []netip.Prefix{netip.MustParsePrefix("10.0.1.0/24")}
	if _, err := d.planHost(h.Host, h.facts); !strings.Contains(fmt.Sprint(err), "none of the host's networks") {
		t.Errorf("in another network: %v", err)
	}
}

func TestTheSharedAddress(t *testing.T) {
	t.Parallel()
	named := func(name string) fleet.ProxyReport {
		return fleet.ProxyReport{Endpoints: fleet.Endpoints{Hostname: name}}
	}
	for want, proxies := range map[string][]fleet.ProxyReport{
		"10.0.0.10:7379":         {{Virtual: "10.0.0.10"}},
		"redis.example.com:7379": {named("redis.example.com"), named("redis.example.com")},
		"<nil>":                  {named("n1.example.com"), named("n2.example.com"), {}, {}},
	} {
		if got := fmt.Sprint(sharedAddress(proxies, 7379)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestTheCoordinatorMayWriteToADirectoryStore(t *testing.T) {
	t.Parallel()
	d, h := deployed(t)
	d.spec = parseGroups(t, mainGroup+"backup = { to = '/mnt/backups/shop', every = '1d' }")
	for writable, closed := range map[string]int{"": 1, "/mnt/back": 1, "/srv -/mnt/backups": 0, `"-/mnt/backups/shop"`: 0} {
		if h.facts.writable = writable; len(d.closedDirectories(h.Host, h.facts)) != closed {
			t.Errorf("with ReadWritePaths=%s: %q", writable, d.closedDirectories(h.Host, h.facts))
		}
	}
}

func TestGroupsWithoutBackups(t *testing.T) {
	t.Parallel()
	groups := ""
	for name, lines := range map[string]string{"queue": "", "unscheduled": "backup.to = '/mnt'",
		"sessions": "config.maxmemory-policy = 'volatile-lru'", "saved": "backup = { to = '/mnt', at = '03:00' }",
		"evicting": "config.maxmemory-policy = 'allkeys-lfu'", "in-memory": "config = { appendonly = 'no', save = '' }"} {
		groups += fmt.Sprintf("[[group]]\nname = %q\nnodes = ['n1', 'n2', 'n3']\n%s\n", name, lines)
	}
	got := slices.Sorted(slices.Values(withoutBackups(parseGroups(t, groups).Groups)))
	if want := []string{"queue", "sessions", "unscheduled"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
