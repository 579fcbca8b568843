package specfile

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestAProxysFileIsReadBack also covers systemd credentials.
func TestAProxysFileIsReadBack(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write(t, filepath.Join(dir, "proxy.token"), "token")
	write(t, filepath.Join(dir, "a.password"), "password")
	c := ProxyConfig{Fleet: "shop", Name: "app1", Address: "2001:DB8::1", Hostname: "App1.example.com.", Bind: []string{"::1", "0::1"}, Local: true,
		Notice: fleet.Duration(time.Minute), Consul: ConsulConfig{TokenFile: "/etc/redfleet/proxy.token"},
		Group: map[string]ProxyGroupConfig{"a": {Port: 6379, PasswordFile: "/etc/redfleet/a.password"}, "b-2": {Socket: "/run/b"}}}
	path := filepath.Join(dir, "proxy.toml")
	write(t, path, CommentedProxy(c))
	if set, any, err := ProxySettings(path); err != nil || !any || !cmp.Equal(c, set) {
		t.Errorf("it sets %+v (%v)", set, err)
	}
	got, err := ReadProxy(path, dir)
	errtest.Must(t, err)
	want := c.WithDefaults()
	want.Address, want.Hostname, want.Bind, want.HTTP = "2001:db8::1", "app1.example.com", []string{"::1"}, "[2001:db8::1]:6481"
	want.Consul.TokenFile, want.Group["a"] = filepath.Join(dir, "proxy.token"), ProxyGroupConfig{Port: 6379, PasswordFile: filepath.Join(dir, "a.password")}
	if d := cmp.Diff(want, got); d != "" {
		t.Error(d)
	}
}

// TestAProxysExamplesCanBeUsed checks that the uncommented examples are valid, except for file
// paths and the setting that needs one.
func TestAProxysExamplesCanBeUsed(t *testing.T) {
	t.Parallel()
	text := regexp.MustCompile(`(?m)^# ([a-z_]+ = .*|\[group.*)$`).ReplaceAllString(CommentedProxy(ProxyConfig{}), "$1")
	text = regexp.MustCompile(`(?m)^([a-z_]+_file|tls_cert_balancer_only) = .*$`).ReplaceAllString(text, "")
	path := filepath.Join(t.TempDir(), "proxy.toml")
	write(t, path, text)
	if c, err := ReadProxy(path, ""); err != nil || c.Group["sessions"].ReadPort != 8379 || c.VirtualAddress == "" {
		t.Errorf("%v in:\n%s", err, text)
	}
}

func TestInDoubtSetting(t *testing.T) {
	t.Parallel()
	read := func(settings string) (ProxyConfig, error) {
		path := filepath.Join(t.TempDir(), "proxy.toml")
		write(t, path, "fleet = 'shop'\nname = 'p1'\naddress = '10.0.0.1'\n"+settings)
		return ReadProxy(path, "")
	}
	for settings, closes := range map[string]bool{
		"":                                  false,
		"in_doubt = 'error'":                false,
		"in_doubt = 'close'":                true,
		"[group.main]\nin_doubt = 'close'":  true,
		"[group.other]\nin_doubt = 'close'": false,
		"in_doubt = 'close'\n[group.main]\nin_doubt = 'error'": false,
	} {
		if c, err := read(settings); err != nil || c.ClosesInDoubt("main") != closes {
			t.Errorf("%q: want closes = %v (%v)", settings, closes, err)
		}
	}
	for _, settings := range []string{"in_doubt = 'drop'", "[group.main]\nin_doubt = 'drop'"} {
		if _, err := read(settings); err == nil || !strings.Contains(err.Error(), `in_doubt: unknown value "drop"`) {
			t.Errorf("%q: %v", settings, err)
		}
	}
}

func TestBalancerAndCertificateSettings(t *testing.T) {
	t.Parallel()
	const ports = "balancer_port = 6379\nbalancer_read_port = 6380\n"
	for settings, want := range map[string]string{
		ports + "groups = ['a']\nbalancer_host = 'LB.example.com.'":            "<nil>",
		ports + "groups = ['a']\nbalancer_host = '2001:db8::1'":                "<nil>",
		ports + "groups = ['a']\nbalancer_host = 'lb:6379'":                    "not a host name",
		ports + "groups = ['a']\nbalancer_host = '*.example.com'":              "not a host name",
		ports + "groups = ['a']":                                               "set all of",
		ports + "balancer_host = 'lb'":                                         "only one group",
		ports + "groups = ['a']\nbalancer_host = 'lb'\n[group.a]\nport = 6379": "already used by balancer_port",
		"tls_names = ['a b']":                                                  "tls_names[0]",
		"tls_cert_file = '/a/tls.crt'":                                         "set both",
		"tls_cert_balancer_only = true":                                        "also set tls_cert_file",
	} {
		path := filepath.Join(t.TempDir(), "proxy.toml")
		write(t, path, "fleet = 'shop'\nname = 'p1'\naddress = '10.0.0.1'\n"+settings)
		if _, err := ReadProxy(path, ""); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, want %q", settings, err, want)
		}
	}
}
