package distro

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/systemd"
)

// TestRunBy: a unit is known by its command, and a package's by its name too.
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
		if f, ok := runBy(systemd.Unit{Name: words[0], Argv: words[1:]}); ok {
			got = fmt.Sprint(f.Kind, " ", f.Engine, " ", f.Program)
		}
		if got != want {
			t.Errorf("%s: %q, want %q", command, got, want)
		}
	}
}

// TestSocketOf: only a socket that is there is kept, with who may use it.
func TestSocketOf(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "s")
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	if err := os.Chmod(path, 0o660); err != nil {
		t.Fatal(err)
	}
	if s, why := socketOf(parsed(t, "unixsocket "+path)); len(why) > 0 || s.Path != path || s.Mode != 0o660 || int(s.UID) != os.Getuid() {
		t.Errorf("%+v, %q", s, why)
	}
	for line, want := range map[string]string{`unixsocket ""`: "", "unixsocket " + dir: "cannot be seen", "unixsocket redis.sock": "full path", `unixsocket "/run/a\nb"`: "full path"} {
		if s, why := socketOf(parsed(t, line)); s.Path != "" || (want == "") != (why == nil) || !strings.Contains(strings.Join(why, ""), want) {
			t.Errorf("%s: %+v, %q", line, s, why)
		}
	}
}

// TestReportedIsBounded: of 500 groups on a machine the first are told, and once these are adopted the next.
func TestReportedIsBounded(t *testing.T) {
	sentinel := fleet.Foreign{Unit: "sentinel.service", Kind: fleet.KindSentinel, Addr: fleet.Addr{Host: "192.0.2.1", Port: 26379}, Sentinel: &fleet.ForeignSentinel{Watches: 500}}
	var found []fleet.Foreign
	var goal fleet.Goal
	for port := 7499; port >= 7000; port-- {
		at, name := fleet.Addr{Host: "192.0.2.1", Port: port}, fmt.Sprint("redis_", port)
		found = append(found, fleet.Foreign{Unit: name, Kind: fleet.KindRedis, Addr: at, Refused: make([]string, 100)})
		sentinel.Sentinel.Masters = append(sentinel.Sentinel.Masters, fleet.ForeignMaster{Name: name, Addr: at, Peers: make([]fleet.Addr, 100)})
		sentinel.Sentinel.Clients = append(sentinel.Sentinel.Clients, name)
		if port < 7030 {
			goal.Instances = append(goal.Instances, fleet.InstanceGoal{Adopted: &fleet.Origin{Unit: name}, Shared: &fleet.Shared{},
				Monitor: &fleet.Monitor{MasterName: name}, Servers: []fleet.Member{{Addr: at}}})
		}
	}
	found = append(found, sentinel)
	for port, goal := range map[int]*fleet.Goal{7000: nil, 7030: &goal} {
		got := Reported(found, goal)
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
