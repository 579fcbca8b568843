package main

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

const shopNodes = "n1=10.0.0.11,n2=10.0.0.12,n3=10.0.0.13"

// TestInitMakesWhatAFleetBeginsWith checks that the generated files are valid and init is
// idempotent.
func TestInitMakesWhatAFleetBeginsWith(t *testing.T) {
	t.Parallel()
	for name, more := range map[string][]string{
		"three with sentinels": {"--nodes", shopNodes},
		"two, replication":     {"--nodes", "n1=10.0.0.11,n2=10.0.0.12", "--topology", "replication"},
		"valkey, IPv6":         {"--nodes", "a=fd00::1,b=fd00::2,c=fd00::3", "--engine", "valkey"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := filepath.Join(t.TempDir(), "shop")
			args := append([]string{"init", "--fleet", "shop", "--dir", dir}, more...)
			redfleet(t, args...).want(t, exitGood, "consul acl token create", "")
			redfleet(t, "spec", "check", filepath.Join(dir, "fleet.toml")).want(t, exitGood, "is valid: fleet shop", "")
			key, err := secret.LoadKey(filepath.Join(dir, "fleet.key"))
			if err != nil || key.Fleet() != "shop" {
				t.Errorf("the key is of fleet %q, %v", key.Fleet(), err)
			}
			if _, err := specfile.ReadAgent(filepath.Join(dir, "agent.toml")); err != nil {
				t.Error(err)
			}
			if _, err := specfile.ReadCoordinator(filepath.Join(dir, "coordinator.toml"), ""); err != nil {
				t.Error(err)
			}
			before := tree(t, dir)
			if got := redfleet(t, args...); got.code != exitGood || strings.Contains(got.stdout, "created  ") || strings.Contains(got.stdout, "kept ") {
				t.Errorf("a second run: %+v", got)
			}
			if tree(t, dir) != before {
				t.Error("a second run changed something")
			}
		})
	}
}

// TestInitRequiresTLS checks what each flag requires of the group, the proxies and the web UI.
func TestInitRequiresTLS(t *testing.T) {
	t.Parallel()
	type closed struct{ group, hosts, webUI, printedJoin, certificates bool }
	initialize := func(t *testing.T, dir string, flags ...string) closed {
		out := redfleet(t, append([]string{"init", "--fleet", "shop", "--dir", dir, "--nodes", shopNodes}, flags...)...)
		out.want(t, exitGood, "created", "")
		has := func(file, line string) bool {
			return strings.Contains(string(errtest.Value(os.ReadFile(filepath.Join(dir, file)))), "\n"+line)
		}
		secure := has("hosts.toml", "secure = true")
		return closed{has("fleet.toml", `tls = "on"`), secure, has("coordinator.toml", "https = true"),
			strings.Contains(out.stdout, "--require-tls"), secure && !has("hosts.toml", "optional_client_certs = true")}
	}
	for flags, want := range map[string]closed{
		"":            {true, true, true, true, false},
		"--secure":    {true, true, true, true, true},
		"--tls=false": {},
	} {
		if got := initialize(t, t.TempDir(), strings.Fields(flags)...); got != want {
			t.Errorf("init %s requires %+v, want %+v", flags, got, want)
		}
	}

	dir := t.TempDir()
	initialize(t, dir, "--tls=false")
	errtest.Must(t, errors.Join(os.Remove(filepath.Join(dir, "hosts.toml")), os.Remove(filepath.Join(dir, "coordinator.toml"))))
	if got := initialize(t, dir); got != (closed{}) {
		t.Errorf("the files that init adds to a plaintext fleet require %+v", got)
	}
}

// tree returns the names, modes and contents of everything under dir.
func tree(t *testing.T, dir string) string {
	t.Helper()
	var b strings.Builder
	err := filepath.Walk(dir, func(path string, info os.FileInfo, err error) error {
		if err != nil {
			return err
		}
		b.WriteString(path + " " + info.Mode().String() + "\n")
		if info.Mode().IsRegular() {
			text, err := os.ReadFile(path)
			b.Write(text)
			return err
		}
		return nil
	})
	errtest.Must(t, err)
	return b.String()
}

// TestInitRefuses checks that invalid input creates nothing and existing files are never
// overwritten.
func TestInitRefuses(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "shop")
	for name, tt := range map[string]struct {
		args []string
		code int
		want string
	}{
		"no nodes":           {[]string{"--fleet", "shop"}, exitUsage, "--nodes n1=10.0.0.11"},
		"no address":         {[]string{"--fleet", "shop", "--nodes", "n1"}, exitUsage, "has no address"},
		"no such address":    {[]string{"--fleet", "shop", "--nodes", "n1=here"}, exitUsage, "not an IP address"},
		"a bad name":         {[]string{"--fleet", "shop", "--nodes", "N1=10.0.0.1"}, exitUsage, "is not a valid node name"},
		"a bad fleet":        {[]string{"--fleet", "Shop", "--nodes", shopNodes}, exitUsage, "is not a valid fleet name"},
		"one address twice":  {[]string{"--fleet", "shop", "--nodes", "n1=10.0.0.1,n2=10.0.0.1"}, exitOther, "have the same address"},
		"one name twice":     {[]string{"--fleet", "shop", "--nodes", "n1=10.0.0.1,n1=10.0.0.2"}, exitOther, "cannot generate a valid spec"},
		"an unknown engine":  {[]string{"--fleet", "shop", "--nodes", shopNodes, "--engine", "rediss"}, exitOther, "cannot generate a valid spec"},
		"unreachable Consul": {[]string{"--fleet", "shop", "--nodes", shopNodes, "--consul", "127.0.0.1:1"}, exitUnreachable, "cannot reach Consul"},
	} {
		redfleet(t, append([]string{"init", "--dir", dir}, tt.args...)...).want(t, tt.code, "", tt.want)
		if _, err := os.Stat(dir); err == nil {
			t.Fatalf("%s: the directory was created anyway", name)
		}
	}
	redfleet(t, "init", "--dir", dir, "--fleet", "shop", "--nodes", shopNodes).want(t, exitGood, "created", "")
	redfleet(t, "init", "--dir", dir, "--fleet", "other", "--nodes", shopNodes).want(t, exitOther, "", `contains the key of fleet "shop"`)
	mine := filepath.Join(dir, "fleet.toml")
	errtest.Must(t, os.WriteFile(mine, []byte("# mine\n"), 0o600))
	redfleet(t, "init", "--dir", dir, "--fleet", "shop", "--nodes", shopNodes).want(t, exitGood, "kept     "+mine, "")
	if text, err := os.ReadFile(mine); err != nil || string(text) != "# mine\n" {
		t.Errorf("%s is now %q, %v", mine, text, err)
	}
}

// TestInitWithoutACLs checks that init reports that ACLs are disabled.
func TestInitWithoutACLs(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	redfleet(t, "init", "--dir", filepath.Join(t.TempDir(), "shop"), "--fleet", "shop", "--nodes", shopNodes, "--consul", s.address).
		want(t, exitGood, "ACLs disabled", "")
}

// TestInitForAPrivateAuthority checks that agent.toml points to the local Consul or a shared HTTP
// proxy, and lists the files to copy to each node.
func TestInitForAPrivateAuthority(t *testing.T) {
	t.Setenv("CONSUL_CACERT", "/root/pki/ca.pem")
	t.Setenv("CONSUL_HTTP_ADDR", "https://10.0.0.11:8501")
	for auth, want := range map[string]specfile.ConsulConfig{
		"":               {Address: "https://127.0.0.1:8501", CAFile: "/etc/redfleet/consul-ca.pem"},
		"ops:" + planted: {Address: "https://10.0.0.11:8501", CAFile: "/etc/redfleet/consul-ca.pem", AuthFile: "/etc/redfleet/consul.auth"},
	} {
		t.Setenv("CONSUL_HTTP_AUTH", auth)
		dir := filepath.Join(t.TempDir(), "shop")
		redfleet(t, "init", "--fleet", "shop", "--dir", dir, "--nodes", shopNodes).want(t, exitGood, "created", "")
		c, _, err := specfile.AgentSettings(filepath.Join(dir, "agent.toml")) // the copies do not exist on this host
		if err != nil || c.Consul != want {
			t.Errorf("%+v, %v; want %+v", c.Consul, err, want)
		}
		text := tree(t, dir)
		if !strings.Contains(text, "#   /root/pki/ca.pem  as /etc/redfleet/consul-ca.pem\n") || strings.Contains(text, planted) {
			t.Error(text)
		}
	}
}

// TestInitKeepsSecretsOutOfGit also covers directories that already have a .gitignore.
func TestInitKeepsSecretsOutOfGit(t *testing.T) {
	t.Parallel()
	for _, existing := range []string{"", "notes", "\uFEFFnotes\r\n# /fleet.key*\r\n"} {
		dir := t.TempDir()
		ignored := []string{"tokens/operator.token", "management.token", "keys/n4.key", "proxy.key"}
		if existing != "" {
			errtest.Must(t, os.WriteFile(filepath.Join(dir, ".gitignore"), []byte(existing), 0o600))
			ignored = append(ignored, "notes")
		}
		redfleet(t, "init", "--dir", dir, "--fleet", "shop", "--nodes", shopNodes).want(t, exitGood, ".gitignore", "")
		ignored = append(ignored, "fleet.key")
		git := exec.Command("sh", "-c", "git init -q && git check-ignore *.toml "+strings.Join(ignored, " "))
		git.Dir, git.Env = dir, []string{"PATH=" + os.Getenv("PATH")}
		if out, err := git.Output(); !slices.Equal(strings.Fields(string(out)), ignored) {
			t.Errorf("with %q, Git ignores %q (%v), want %q", existing, out, err, ignored)
		}
	}
}

func TestInitTakesAStoreAndASharedAddress(t *testing.T) {
	t.Parallel()
	const store = "s3://backups/shop?region=eu-central-1"
	dir := filepath.Join(t.TempDir(), "shop")
	args := []string{"init", "--fleet", "shop", "--dir", dir, "--nodes", shopNodes, "--package", "redfleet.deb"}
	for flag, want := range map[string]string{"--backup=backups": "--backup: the store is neither",
		"--shared-name=a b":           "not a valid host name",
		"--virtual-address=10.0.0.12": "is the address of host n2", "--backup=s3://key:secret@backups": "contains credentials"} {
		redfleet(t, append(args, flag)...).want(t, exitOther, "", want)
		if _, err := os.Stat(dir); err == nil {
			t.Fatalf("%s: the directory was created anyway", flag)
		}
	}
	redfleet(t, append(args, "--backup", store, "--virtual-address", "10.0.0.10", "--shared-name", "redis.example.com")...).
		want(t, exitGood, "access keys into "+filepath.Join(dir, "secrets/backup.s3"), "")
	hosts := errtest.Value(specfile.ReadHosts(filepath.Join(dir, "hosts.toml")))
	spec, _, err := specfile.ReadSpec(filepath.Join(dir, "fleet.toml"))
	errtest.Must(t, err)
	if backup := spec.Groups[0].Backup; backup.To != store || backup.Interval() == 0 || hosts.Proxy.VirtualAddress != "10.0.0.10" ||
		hosts.Proxy.Hostname != "redis.example.com" || hosts.Backup.S3CredentialsFile != filepath.Join(dir, "secrets/backup.s3") {
		t.Errorf("got %+v and %+v", backup, hosts)
	}
}
