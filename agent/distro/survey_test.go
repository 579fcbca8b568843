package distro

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

func parsed(t *testing.T, text string) []redisconf.Directive {
	t.Helper()
	f, err := redisconf.Parse([]byte(text))
	errtest.Must(t, err)
	return f.Directives()
}

// TestOwnSettings checks that the spec omits engine defaults, redfleet defaults and managed
// directives, but always includes the persistence settings.
func TestOwnSettings(t *testing.T) {
	defaults := map[string]string{"maxmemory": "0", "timeout": "0", "tcp-keepalive": "300", "repl-backlog-size": "1048576", "port": "6379"}
	seeds := map[string]string{"tcp-keepalive": "60", "repl-backlog-size": "67108864", "appendonly": "yes", "appendfsync": "everysec"}
	live := map[string]string{"maxmemory": "104857600", "timeout": "0", "tcp-keepalive": "300", "repl-backlog-size": "67108864", "port": "7000",
		"requirepass": "geheim", "appendonly": "yes", "appendfsync": "everysec", "save": "3600 1 300 100"}
	// Set only at run time, as one argument that contains a space.
	defaults["proc-title-template"], live["proc-title-template"] = "{title}", "{title} {listen-addr}"
	defaults["hz"], live["hz"] = "10", "20"
	got := ownSettings(parsed(t, "port 7000\nmaxmemory 100mb\ntimeout 0\nrequirepass geheim\nrepl-backlog-size 64mb\n"), live, defaults, seeds)
	want := fleet.Directives{"maxmemory": {"104857600"}, "tcp-keepalive": {"300"}, "appendonly": {"yes"}, "save": {"3600 1", "300 100"},
		"proc-title-template": {`"{title} {listen-addr}"`}, "hz": {"20"}}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
	for _, file := range []string{"save 900 1 300 10\n", "save 900 1\nsave 300 10\n", ""} {
		if d := cmp.Diff([]string{"900 1", "300 10"}, valuesOf("save", "900 1 300 10", parsed(t, file))); d != "" {
			t.Errorf("of a file with %q (-want +got):\n%s", file, d)
		}
	}
}

// TestRefusedSettings checks the reason for each setting that cannot be adopted.
func TestRefusedSettings(t *testing.T) {
	for line, want := range map[string]string{
		"rename-command CONFIG \"\"":                  "commands are renamed",
		"sentinel notification-script mymaster /x.sh": "run no scripts",
		// These are accepted.
		"loadmodule /x.so": "", "dbfilename mine.rdb": "", "sentinel announce-hostnames yes": "",
		"user default on #aa ~* &* +@all": "", "cluster-enabled yes": "", "tls-port 0": "", "sentinel resolve-hostnames yes": "", "maxmemory 1gb": "",
	} {
		set, err := settle(parsed(t, line), false)
		errtest.Must(t, err)
		set.lines = parsed(t, line)
		got := strings.Join(refusedLines(set), "; ")
		if want == "" && got != "" || !strings.Contains(got, want) {
			t.Errorf("%s: %q, want %q", line, got, want)
		}
	}
	good := map[string]string{"requirepass": "x", "port": "6379", "replica-read-only": "yes", "replica-announce-port": "0", "tls-port": "0"}
	if got := refusedLive(good); len(got) > 0 {
		t.Errorf("a usual server: %q", got)
	}
	for name, want := range map[string]string{
		"replica-announce-port=1": "a different port", "replica-read-only=no": "accept writes", "port=": "port",
		"replica-priority=0": "replica-priority 0", "replica-announced=no": "replica-announced"} {
		live := map[string]string{}
		for k, v := range good {
			live[k] = v
		}
		k, v, _ := strings.Cut(name, "=")
		live[k] = v
		if got := refusedLive(live); !slices.ContainsFunc(got, func(s string) bool { return strings.Contains(s, want) }) {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
}

// TestListens checks which bind addresses exist on the host.
func TestListens(t *testing.T) {
	device := func(text string) net.Addr {
		ip, network, err := net.ParseCIDR(text)
		errtest.Must(t, err)
		return &net.IPNet{IP: ip, Mask: network.Mask}
	}
	names := func(name string) []netip.Addr {
		if name == "localhost" {
			return []netip.Addr{netip.MustParseAddr("127.0.0.1")}
		}
		return nil
	}
	old := localAddresses{[]net.Addr{device("127.0.0.1/8"), device("10.0.0.11/24")}, names}
	both := localAddresses{append(old.own, device("::1/128"), device("fe80::1/64")), names}
	for _, tc := range []struct {
		name, bind, want string
		on               localAddresses
	}{
		{"no IPv6", "127.0.0.1 -::1 10.0.0.11", "127.0.0.1 10.0.0.11", old},
		{"IPv6", "127.0.0.1 -::1 -fe80::1%eth0 10.0.0.11", "127.0.0.1 ::1 fe80::1%eth0 10.0.0.11", both},
		{"everywhere", "* -::*", "* ::*", old},
		{"a name", "10.0.0.11 localhost gone.example -gone.example", "10.0.0.11 127.0.0.1 gone.example", old},
		{"another machine's address", "-10.0.0.12 -127.0.0.9", "127.0.0.9", old},
	} {
		if got := tc.on.effectiveBind(tc.bind); got != tc.want {
			t.Errorf("%s: %q, want %q", tc.name, got, tc.want)
		}
	}
}

// TestTheServersDirectory checks that "dir ./" resolves to the server's working directory.
func TestTheServersDirectory(t *testing.T) {
	dir, port := t.TempDir(), redistest.FreePort(t, "127.0.0.1")
	conf := redistest.Write(t, dir, "redis.conf", fmt.Appendf(nil, "bind 127.0.0.1\nport %d\ndir %s\n", port, dir))
	u := fleet.Unmanaged{Engine: fleet.EngineRedis, Addr: fleet.Addr{Host: "127.0.0.1", Port: port}, Dir: "./"}
	redistest.Start(t, conf, u.Addr.String(), "")
	none := func(context.Context, string) (map[string]string, error) { return nil, nil }
	s := surveyor{Host: "127.0.0.1", DataDir: t.TempDir(), Defaults: none, Seeds: none, Digest: func(secret.Password) string { return "" },
		Network:  redis.Network{Timeout: waittest.Limit},
		Validate: func(context.Context, string, fleet.Directives) (engine.Verdict, error) { return engine.Verdict{}, nil }}
	errtest.Must(t, s.server(t.Context(), settings{dir: "./no-such-folder"}, &u))
	if why := strings.Join(u.Refused, "; "); u.Dir != dir || strings.Contains(why, "can be moved") {
		t.Errorf("its directory is %s, want %s; refused: %s", u.Dir, dir, why)
	}
}

// TestAnUnusablePassword checks that the other settings are returned with the error.
func TestAnUnusablePassword(t *testing.T) {
	set, err := settle(parsed(t, "port 6380\nrequirepass B\xc3\xbcro2024\ndir /data\n"), false)
	if err == nil || !strings.Contains(err.Error(), "requirepass") || set.ask.Port != 6380 || set.dir != "/data" {
		t.Errorf("got %+v, %v", set, err)
	}
}

func TestAnEmptyPassword(t *testing.T) {
	if set, err := settle(parsed(t, "requirepass x\nrequirepass \"\"\n"), false); err != nil || !set.password.IsZero() {
		t.Errorf("got %+v, %v", set, err)
	}
}

// TestBindOfASentinel checks that the file's last bind line applies.
func TestBindOfASentinel(t *testing.T) {
	for lines, want := range map[string]string{"port 26379": "* -::*", "bind 192.0.2.1 127.0.0.1": "192.0.2.1 127.0.0.1", "bind 192.0.2.1\nbind 127.0.0.1": "127.0.0.1"} {
		if got := bindOf(parsed(t, lines)); got != want {
			t.Errorf("%q: %q, want %q", lines, got, want)
		}
	}
}
