package distro

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/systemd"
)

// TestRunBy checks that units are recognized by command, and packaged units also by name.
func TestRunBy(t *testing.T) {
	for command, want := range map[string]string{
		"redis_6379.service /opt/bin/redis-server /etc/6379.conf":             "redis redis /opt/bin/redis-server",
		"sentinel_26379.service /usr/bin/redis-server /etc/s.conf --sentinel": "sentinel redis ",
		"redis-watch.service /usr/bin/valkey-sentinel /etc/s.conf":            "sentinel valkey ",
		"redis-sentinel.service /usr/bin/numactl redis-sentinel":              "sentinel redis ",
		"valkey-server@b.service":                                             "redis valkey ",
		"redis_exporter.service /usr/bin/redis_exporter":                      "",
	} {
		words, got := strings.Fields(command), ""
		if u, ok := engineAndKind(systemd.Unit{Name: words[0], Argv: words[1:]}); ok {
			got = fmt.Sprint(u.Kind, " ", u.Engine, " ", u.Program)
		}
		if got != want {
			t.Errorf("%s: %q, want %q", command, got, want)
		}
	}
}

// TestSocketOf checks that only an existing socket is kept, with its owner and mode.
func TestSocketOf(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "s")
	l, err := net.Listen("unix", path)
	errtest.Must(t, err)
	defer func() { _ = l.Close() }()
	errtest.Must(t, os.Chmod(path, 0o660))
	if s, why := socketOf(parsed(t, "unixsocket "+path)); len(why) > 0 || s.Path != path || s.Mode != 0o660 || int(s.UID) != os.Getuid() {
		t.Errorf("%+v, %q", s, why)
	}
	for line, want := range map[string]string{`unixsocket ""`: "", "unixsocket " + dir: "is not visible", "unixsocket redis.sock": "absolute path", `unixsocket "/run/a\nb"`: "absolute path"} {
		if s, why := socketOf(parsed(t, line)); s.Path != "" || (want == "") != (why == nil) || !strings.Contains(strings.Join(why, ""), want) {
			t.Errorf("%s: %+v, %q", line, s, why)
		}
	}
}

// TestReportedIsBounded checks that 500 groups on a node are reported in batches as they are
// adopted.
func TestReportedIsBounded(t *testing.T) {
	sentinel := fleet.Unmanaged{Unit: "sentinel.service", Kind: fleet.KindSentinel, Addr: fleet.Addr{Host: "192.0.2.1", Port: 26379}, Sentinel: &fleet.UnmanagedSentinel{Watches: 500}}
	var found []fleet.Unmanaged
	var goal fleet.Goal
	for port := 7499; port >= 7000; port-- {
		at, name := fleet.Addr{Host: "192.0.2.1", Port: port}, fmt.Sprint("redis_", port)
		found = append(found, fleet.Unmanaged{Unit: name, Kind: fleet.KindRedis, Addr: at, Refused: make([]string, 100)})
		sentinel.Sentinel.Masters = append(sentinel.Sentinel.Masters, fleet.UnmanagedMaster{Name: name, Addr: at, Peers: make([]fleet.Addr, 100)})
		sentinel.Sentinel.Clients = append(sentinel.Sentinel.Clients, name)
		if port < 7030 {
			goal.Instances = append(goal.Instances, fleet.InstanceGoal{Adopted: &fleet.Origin{Unit: name}, Shared: &fleet.Shared{},
				Monitor: &fleet.Monitor{MasterName: name}, Servers: []fleet.Member{{Addr: at}}})
		}
	}
	found = append(found, sentinel)
	for port, goal := range map[int]*fleet.Goal{7000: nil, 7030: &goal} {
		got := reportable(found, goal)
		b, err := json.Marshal(got)
		if err != nil || len(b) > 16<<10 {
			t.Errorf("%d bytes, %v", len(b), err)
		}
		if s := got[0].Sentinel; s == nil || s.Watches != 500 || s.Masters[0].Addr.Port != port || got[1].Addr.Port != port || !strings.Contains(got[len(got)-1].Unit, "more units") {
			t.Errorf("from %d on: %s", port, b)
		}
	}
	if len(sentinel.Sentinel.Masters) != 500 || found[0].Addr.Port != 7499 {
		t.Error("what was found is changed")
	}
}

// TestOverlaps checks that servers that share a file are refused. A sentinel may share a
// directory.
func TestOverlaps(t *testing.T) {
	server := func(conf, dir string) fleet.Unmanaged {
		return fleet.Unmanaged{Kind: fleet.KindRedis, Conf: conf, Dir: dir, Redis: &fleet.UnmanagedRedis{}}
	}
	found := []fleet.Unmanaged{server("a", "/1"), server("b", "/1"), server("c", "/2"), server("c", "/3"), server("d", "/4"),
		{Kind: fleet.KindSentinel, Conf: "e", Dir: "/4"}, {Kind: fleet.KindRedis}, {Kind: fleet.KindRedis}, server("f", "/4")}
	files := make([]rdb.Names, len(found))
	files[len(found)-1] = rdb.Names{RDB: "f.rdb", AOF: "f.aof", AOFDir: "f"}
	refuseOverlaps(found, files)
	got := ""
	for _, u := range found {
		got += fmt.Sprint(len(u.Refused))
	}
	if got != "111100000" {
		t.Errorf("refusals of each: %s", got)
	}
}

// TestSurveyOfOwnUnits checks that a real server is refused if moving it would leave it down or
// lose its data.
func TestSurveyOfOwnUnits(t *testing.T) {
	for name, tc := range map[string]struct {
		// hidden holds arguments that systemd does not show, such as $OPTIONS.
		hidden          string
		untracked, twin bool
		want            string
	}{
		"a usual one":               {},
		"oneshot":                   {untracked: true, want: "tracks no process"},
		"another name for its data": {hidden: "--dbfilename mine.rdb", want: "mine.rdb, but "},
		"another directory":         {hidden: "--dir " + t.TempDir(), want: "points to other data"},
		"two in one directory":      {twin: true, want: "also stores its data in"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			start := func(file string, args ...string) (systemd.Unit, *redistest.Proc) {
				port := redistest.FreePort(t, "127.0.0.1")
				conf := redistest.Write(t, dir, file, fmt.Appendf(nil, "bind 127.0.0.1\nport %d\ndir %s\nrequirepass planted-password\n", port, dir))
				return systemd.Unit{Name: file + ".service", Running: true, Untracked: tc.untracked, Argv: []string{"/usr/bin/redis-server", conf}},
					redistest.Start(t, conf, fmt.Sprint("127.0.0.1:", port), "planted-password", args...)
			}
			twin, p := start("redis_twin")
			p.Do("SET", "key", 1)
			p.Do("SAVE")
			u, _ := start("redis_own", strings.Fields(tc.hidden)...)
			units := []systemd.Unit{u}
			if tc.twin {
				units = append(units, twin)
			}
			none := func(context.Context, string) (map[string]string, error) { return nil, nil }
			found, err := surveyor{Host: "127.0.0.1", DataDir: t.TempDir(), Defaults: none, Seeds: none, Digest: func(secret.Password) string { return "" },
				Network: redis.Network{Timeout: waittest.Limit},
				Units:   func(context.Context, ...string) ([]systemd.Unit, error) { return units, nil },
				Validate: func(_ context.Context, _ string, _ fleet.Directives) (engine.Verdict, error) {
					return engine.Verdict{}, nil
				},
			}.Survey(t.Context())
			errtest.Must(t, err)
			why := slices.DeleteFunc(found[0].Refused, func(s string) bool { return strings.Contains(s, "cannot be carried over") }) // engine validation is stubbed
			if got := strings.Join(why, "; "); !strings.Contains(got, tc.want) || tc.want == "" && got != "" {
				t.Errorf("refused for %q, want %q", got, tc.want)
			}
		})
	}
}
