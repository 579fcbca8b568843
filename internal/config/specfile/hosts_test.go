package specfile

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func exampleHosts() Hosts {
	return Hosts{Packages: []string{"../dist/*.deb"}, SSH: HostsSSH{User: "admin"}, Hosts: []Host{
		{Name: "n1", Address: "10.0.0.11", Roles: []string{RoleNode, RoleCoordinator, RoleConsulServer}},
		{Name: "n2", Address: "10.0.0.12", Roles: []string{RoleProxy}},
	}}
}

func readHostsText(t *testing.T, text string) (Hosts, string, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "hosts.toml")
	errtest.Must(t, os.WriteFile(path, []byte(text), 0o600))
	h, err := ReadHosts(path)
	return h, filepath.Dir(path), err
}

func TestHostsAreReadAsWritten(t *testing.T) {
	want := exampleHosts()
	got, dir, err := readHostsText(t, "\ufeff"+strings.ReplaceAll(CommentedHosts(want), "\n", "\r\n"))
	want.Packages[0] = filepath.Join(dir, want.Packages[0])
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}

func TestHostsProblems(t *testing.T) {
	for _, c := range []struct{ old, new, want string }{
		{`name = "n2"`, `name = "n1"`, "host n1 has the same value"},
		{`"10.0.0.12"`, `"::ffff:10.0.0.11"`, "host n1 has the same value"},
		{`"10.0.0.12"`, `"127.0.0.1"`, "other hosts cannot reach"},
		{`["proxy"]`, `["proxi"]`, `did you mean "proxy"`},
		{`["proxy"]`, `[]`, "missing: what the host runs"},
		{`["proxy"]`, `["coordinator"]`, `also needs the role "node"`},
		{`["proxy"]`, "[\"proxy\"]\nreplaces = \"n1\"", "n1 is still listed"},
		{`["proxy"]`, "[\"proxy\"]\nssh = \"n2:ssh\"", "not a valid SSH destination"},
		{`, "consul-server"`, "", `no host has the role "consul-server"`},
		{`, "coordinator"`, "", `no host has the role "coordinator"`},
		{"# address =", "address =", "an existing Consul is never changed"},
		{"# server_name", "server_name", "apply only to an existing Consul"},
		{"packages =", "package =", "packages"},
	} {
		_, _, err := readHostsText(t, strings.Replace(CommentedHosts(exampleHosts()), c.old, c.new, 1))
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("with %s: got %v, want %q", c.new, err, c.want)
		}
	}
}

func TestHostsSettingsProblems(t *testing.T) {
	for settings, want := range map[string]string{
		"[proxy]\naddress = '10.0.0.1'":                       "proxy.address: this differs between hosts",
		"[proxy]\nlocal = false":                              "join_flags",
		"[proxy.group.main]\ntls = 'both'":                    "plaintext_groups",
		"[proxy]\nmax_clients = -1":                           "proxy.max_clients: -1 is out of range",
		"[proxy]\nvirtual_address = '10.0.0.12'":              "is the address of host n2",
		"[proxy]\nvirtual_address = '10.0.0.10/24'":           "without a prefix length",
		"[backup]\ns3_role = true\ns3_credentials_file = 'a'": "backup.s3_role: s3_credentials_file is also set",
		"[[notify]]\nname = 'chat'":                           "notify[0].url: missing",
		"virtual_address = '10.0.0.10'":                       "belongs in [proxy]",
	} {
		if _, _, err := readHostsText(t, CommentedHosts(exampleHosts())+settings); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("with %s: got %v, want %q", settings, err, want)
		}
	}
}

func TestWithTableKeepsTheRest(t *testing.T) {
	const before = "proxy.wait = '3s'\r\nsecure = true\r\n# why\r\n[proxy.group.a]\r\nport = 7000\r\n" +
		"[[notify]]\r\nname = 'a'\r\ncommand = [\r\n  '/bin/x',\r\n]\r\n"
	got := WithTable(WithTable(before, NotifyTable, nil), ProxyTable, Settings{"proxy.max_clients": "5", "backup.s3_role": "true"})
	if want := "secure = true\r\n# why\n\n[proxy]\nmax_clients = 5\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
