package distro

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
)

func TestInstanceOfACluster(t *testing.T) {
	at := fleet.Addr{Host: "192.0.2.1", Port: 7000}
	v := nodesconf.View{Myself: "me", Migrating: map[int]string{7: "a"}, Nodes: []nodesconf.Node{
		{ID: "c", Reached: true, Failing: true}, {ID: "me", Slots: fleet.SlotsOf(7)}, {ID: "a", Addr: at, Reached: true}, {ID: "b"}, {ID: "met", Handshake: true}}}
	observe := func(name, value string) fleet.Unmanaged {
		u := fleet.Unmanaged{Addr: at, Dir: "/nowhere", Redis: &fleet.UnmanagedRedis{Config: fleet.Directives{"databases": {"1"}}}}
		live := map[string]string{"cluster-node-timeout": "15000", "cluster-config-file": "nodes-7000.conf", "cluster-port": "0", "cluster-preferred-endpoint-type": "ip"}
		live[name] = value
		inCluster(&u, v, true, live, "")
		return u
	}
	want := &fleet.UnmanagedRedis{Config: fleet.Directives{}, Cluster: &fleet.UnmanagedCluster{ID: "me", OK: true, Slots: fleet.SlotsOf(7), Open: fleet.SlotsOf(7), Map: v.Map(),
		NodeTimeout: fleet.Duration(15 * time.Second), File: "/nowhere/nodes-7000.conf",
		Peers: []fleet.UnmanagedPeer{{ID: "a", Addr: at}, {ID: "b", Silent: true}, {ID: "c", Silent: true}}}}
	if d := cmp.Diff(want, observe("", "").Redis); d != "" {
		t.Error(d)
	}
	if file := observe("cluster-config-file", "/elsewhere/n.conf").Redis.Cluster.File; file != "/elsewhere/n.conf" {
		t.Error(file)
	}
	for line, want := range map[string]string{
		"cluster-port 17000": "", "cluster-announce-ip 192.0.2.1": "", "cluster-announce-port 7000": "", "cluster-announce-bus-port 17000": "",
		"cluster-port 7100":                                "its cluster bus is on port 7100 (cluster-port), but redfleet uses the server port plus 10000: remove the line",
		"cluster-announce-ip 192.0.2.9":                    "CONFIG SET cluster-announce-ip 192.0.2.1,",
		"cluster-announce-port 1":                          "CONFIG SET cluster-announce-port 0,",
		"cluster-announce-bus-port 1":                      "CONFIG SET cluster-announce-bus-port 0,",
		"cluster-preferred-endpoint-type hostname":         "has none itself: set cluster-announce-hostname",
		"cluster-preferred-endpoint-type unknown-endpoint": "CONFIG SET cluster-preferred-endpoint-type ip,",
		"cluster-replica-no-failover yes":                  "CONFIG SET cluster-replica-no-failover no,",
		"cluster-announce-hostname one":                    "; it announces the host name one",
	} {
		name, value, _ := strings.Cut(line, " ")
		u := observe(name, value)
		if got := strings.Join(u.Refused, "") + "; " + strings.Join(u.Warned, ""); !strings.Contains(got, want) || (got == "; ") != (want == "") {
			t.Errorf("%s: %s", line, got)
		}
	}
}

func TestClusterInstanceWithAHostName(t *testing.T) {
	live := map[string]string{"cluster-preferred-endpoint-type": "hostname", "cluster-announce-hostname": "kv-1.example.com"}
	for agent, refusal := range map[string]string{"": "", "kv-1.example.com": "", "other": `set announce_hostname = "kv-1.example.com"`} {
		u := fleet.Unmanaged{Dir: "/nowhere", Redis: &fleet.UnmanagedRedis{}}
		inCluster(&u, nodesconf.View{}, true, live, agent)
		got := strings.Join(u.Refusals(), "")
		if !strings.Contains(got, refusal) || refusal == "" && (got != "" || u.Redis.Cluster.Hostname != "kv-1.example.com") {
			t.Errorf("the agent announces %q: %+v is refused with %q", agent, u.Redis.Cluster, got)
		}
		if len(u.Refused) != 1 || len(u.Warned) > 0 { // a coordinator of 0.6.0 would drop the name
			t.Errorf("the agent announces %q: %q, %q", agent, u.Refused, u.Warned)
		}
	}
}
