package adopt

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/coordinator/adopt/adopttest"
	"github.com/redfleet/redfleet/internal/fleet"
)

func carts() Ask { return Ask{Fleet: "shop", Group: "carts"} }

// unitOf returns a node's master (0) or replica (1) for editing.
func unitOf(state fleet.State, node string, i int) *fleet.Unmanaged {
	return &state.Reports[node].Report.Foreign[i]
}

func alongside(state, other fleet.State) fleet.State {
	for node, r := range state.Reports {
		r.Report.Foreign = append(r.Report.Foreign, other.Reports[node].Report.Foreign...)
		state.Reports[node] = r
	}
	return state
}

// failOver promotes the replica on n2 and demotes its master on n1.
func failOver(state fleet.State) {
	old, next := unitOf(state, "n1", 0).Redis, unitOf(state, "n2", 1).Redis
	next.Role, next.Cluster.Slots, next.Cluster.Follows = fleet.RoleMaster, old.Cluster.Slots, ""
	old.Role, old.LinkUp, old.Cluster.Slots, old.Cluster.Follows = fleet.RoleReplica, true, nil, next.Cluster.ID
}

// drop removes an instance from the reports and, if forgotten, from the peer lists.
func drop(state fleet.State, node string, i int, forgotten bool) {
	id, r := unitOf(state, node, i).Redis.Cluster.ID, state.Reports[node]
	r.Report.Foreign = slices.Delete(r.Report.Foreign, i, i+1)
	state.Reports[node] = r
	for _, instance := range unmanagedInstances(state) {
		instance.Redis.Cluster.Peers = slices.DeleteFunc(instance.Redis.Cluster.Peers, func(peer fleet.UnmanagedPeer) bool { return forgotten && peer.ID == id })
	}
}

func TestClusterIsFound(t *testing.T) {
	state := adopttest.Cluster(7000)
	unitOf(state, "n1", 0).Unit = "redis-z.service" // must still sort by port
	unitOf(state, "n2", 0).Version = "7.0.9"
	f := Find(state, carts())
	if len(f.Refused)+len(f.Warnings) > 0 {
		t.Fatal(f.Refused, f.Warnings)
	}
	one, timeout := 1, fleet.ClusterSpec{NodeTimeout: fleet.Duration(15 * time.Second), Announce: fleet.AnnounceAddress}
	spec := fleet.GroupSpec{Name: "carts", Topology: fleet.Cluster, Engine: "redis", Nodes: []string{"n1", "n2", "n3"}, Port: 7000, Shards: 3, Replicas: &one,
		Cluster: timeout, Config: fleet.Directives{"appendonly": {"yes"}}}
	first := fleet.Shard{Number: 1, Begins: fleet.Slots{{First: 0, Last: 5460}}}
	first.Members = []fleet.ShardMember{{Node: "n2", Port: 7000, ID: adopttest.ID("2", 7000)}, {Node: "n3", Port: 7001, ID: adopttest.ID("3", 7001)}}
	mark := fleet.AdoptedInstance{Node: "n1", Kind: fleet.KindRedis, Addr: adopttest.Addr("1", 7001), MyID: adopttest.ID("1", 7001),
		From: fleet.Origin{Unit: "redis-server@7001.service", Conf: "/etc/redis/redis-7001.conf", Dir: "/var/lib/redis/7001", Nodes: "/var/lib/redis/7001/nodes-7001.conf"}}
	if d := cmp.Diff(spec, f.Spec) + cmp.Diff(first, f.Layout.Shards[0]) + cmp.Diff(mark, f.Adoption.Instances[1]); d != "" || f.Instances[0].Shard != 3 || f.Password != "digest" {
		t.Errorf("%+v\n%s", f, d)
	}
	failOver(state)
	if _, same := Still(state, f.Spec, f.Adoption); !same {
		t.Error("a failover makes it another cluster")
	}
	drop(state, "n3", 1, true)
	if _, same := Still(state, f.Spec, f.Adoption); same {
		t.Error("it is the same without a replica")
	}
}

func TestClusterIsRefusedOrWarnedOf(t *testing.T) {
	reports := func(state fleet.State, i int) *fleet.UnmanagedCluster { return unitOf(state, "n2", i).Redis.Cluster }
	for want, change := range map[string]func(state fleet.State){
		"refused: redis-server@7000.service on n2 runs redis 6.2.6, but redfleet needs 7.0":                         func(state fleet.State) { unitOf(state, "n2", 0).Version = "6.2.6" },
		"refused: redis-server@7000.service on n2 runs redis 7.2.4, but redis-server@7000.service on n1":            func(state fleet.State) { unitOf(state, "n2", 0).Version = "7.2.4" },
		"refused: redis-server@7000.service on n2 runs valkey":                                                      func(state fleet.State) { unitOf(state, "n2", 0).Engine = "valkey" },
		"refused: cluster-node-timeout differs":                                                                     func(state fleet.State) { reports(state, 0).NodeTimeout++ },
		"refused: redis-server@7000.service on n2 has open slots (7): wait for the move to complete, or close them": func(state fleet.State) { reports(state, 0).Open = fleet.SlotsOf(7) },
		"refused: redis-server@7000.service on n2 refuses commands":                                                 func(state fleet.State) { reports(state, 0).OK = false },
		"refused: redis-server@7000.service on n2 is a master without slots":                                        func(state fleet.State) { reports(state, 0).Slots = nil },
		"refused: redis-server@7001.service on n2 has no link":                                                      func(state fleet.State) { unitOf(state, "n2", 1).Redis.LinkUp = false },
		"refused: redis-server@7001.service on n2 has no link to a master":                                          func(state fleet.State) { reports(state, 1).Follows = adopttest.ID("1", 7001) },
		"refused: redis-server@7001.service on n2 has no link to a master of":                                       func(state fleet.State) { reports(state, 1).Follows = "" },
		"refused: the cluster has an instance at 192.0.2.3:7001 that no agent reports":                              func(state fleet.State) { drop(state, "n3", 1, false) },
		"refused: redis-server@7001.service on n3: it does not answer": func(state fleet.State) {
			unitOf(state, "n3", 1).Redis, unitOf(state, "n3", 1).Refused = nil, []string{"it does not answer"}
		},
		"refused: the cluster knows redis-server@7000.service on n1 as 127.0.0.1:7000, but its agent reports 192.0.2.1:7000":    func(state fleet.State) { reports(state, 0).Peers[0].Addr.Host = "127.0.0.1" },
		"refused: some instances cannot reach redis-server@7000.service on n1 on cluster bus port 17000":                        func(state fleet.State) { reports(state, 0).Peers[0].Silent = true },
		"refused: redis-server@7000.service on n2 does not know the instance at 192.0.2.1:7000; introduce it with CLUSTER MEET": func(state fleet.State) { reports(state, 0).Peers = reports(state, 0).Peers[1:] },
		"refused: redis-server@7000.service on n1 does not know the instance at 192.0.2.1:7001": func(state fleet.State) {
			c := unitOf(state, "n1", 0).Redis.Cluster
			c.Peers = c.Peers[1:]
		},
		"refused: the instances disagree":                             func(state fleet.State) { reports(state, 0).Map = "map-2" },
		"refused: n2 has two copies of slots 0-5460":                  func(state fleet.State) { reports(state, 1).Follows = reports(state, 0).ID },
		"refused: slots 0 have no owner: run redis-cli --cluster fix": func(state fleet.State) { reports(state, 0).Slots[0].First++ },
		"refused: redis-server@7000.service on n2 has no password":    func(state fleet.State) { unitOf(state, "n2", 0).Password = "" },
		"refused: the resulting spec is invalid": func(state fleet.State) {
			for _, instance := range unmanagedInstances(state) {
				instance.Redis.Cluster.NodeTimeout = 1
			}
		},
		"warning: the shards have 0 to 1 replicas, and the spec will have 0: extra replicas are kept until the cluster is scaled\nwarning: not every shard": func(state fleet.State) { drop(state, "n3", 1, true) },
		"warning: n2 has 2 of the 3 masters": failOver,
		"warning: the shards have 0 to 1 replicas, and the spec will have 0: extra replicas are kept until the cluster is scaled\nwarning: not every shard has a replica, so not every master can fail over\nwarning: n2 has 2 of the 4": func(state fleet.State) {
			r := unitOf(state, "n2", 1).Redis
			r.Role, r.Cluster.Follows, r.Cluster.Slots, reports(state, 0).Slots[0].First = fleet.RoleMaster, "", fleet.SlotsOf(0), 1
			last := state.Reports["n1"]
			state.Reports["n4"] = fleet.ReportRecord{Alive: true, Report: fleet.Report{Node: "n4", Foreign: last.Report.Foreign[1:]}}
			last.Report.Foreign = last.Report.Foreign[:1]
			state.Reports["n1"] = last
		},
	} {
		state := adopttest.Cluster(7000)
		change(state)
		f, got := Find(state, carts()), ""
		for _, text := range f.Refused {
			got += "refused: " + text + "\n"
		}
		for _, text := range f.Warnings {
			got += "warning: " + text + "\n"
		}
		if !strings.HasPrefix(got, want) || strings.Contains(got, "have no owner") != strings.Contains(want, "have no owner") || f.Spec.Topology != fleet.Cluster {
			t.Errorf("got\n%swant\n%s", got, want)
		}
	}
}

// TestFirstFaultOfAnInstance checks that the likely root cause of several faults is reported first.
func TestFirstFaultOfAnInstance(t *testing.T) {
	state := adopttest.Cluster(7000)
	p := unitOf(state, "n2", 0)
	for _, step := range []struct {
		harm func()
		want string
	}{
		{func() { p.Redis.Cluster.Slots = nil }, "without slots"},
		{func() { p.Redis.Cluster.OK = false }, "CLUSTERDOWN"},
		{func() { p.Redis.Cluster.Open = fleet.SlotsOf(1) }, "open slots"},
		{func() { p.Redis.Cluster.NodeTimeout++ }, "cluster-node-timeout"},
		{func() { p.Version = "7.2.4" }, "an older engine"},
	} {
		step.harm()
		if refused := Find(state, carts()).Refused; !strings.Contains(refused[0], step.want) {
			t.Errorf("%q, want %q", refused, step.want)
		}
	}
}

func TestWhichGroupIsMeant(t *testing.T) {
	two := func() fleet.State { return alongside(adopttest.Cluster(7000), adopttest.Cluster(8000)) }
	mixed := func() fleet.State { return alongside(adopttest.Cluster(7000), manualSetup()) }
	unread := adopttest.Cluster(7000)
	unitOf(unread, "n1", 0).Redis, unitOf(unread, "n1", 0).Refused = nil, []string{"it does not answer"}
	watched := manualSetup()
	unitOf(watched, "n1", 0).Redis.Cluster, unitOf(watched, "n1", 0).Redis.Role = &fleet.UnmanagedCluster{}, fleet.RoleReplica
	for _, tc := range []struct {
		state        fleet.State
		master       string
		server, port int
		refused      string
	}{
		{state: two(), refused: "as in --server 192.0.2.1:7000, or adopt them all with --all"},
		{state: two(), server: 8001, port: 8000},
		{state: two(), server: 9000, refused: "no agent reports a server at 192.0.2.1:9000"},
		{state: two(), master: "other", refused: `no sentinel monitors a master named "other"`},
		{state: mixed(), master: "mymaster", server: 9000, refused: `no sentinel monitors a master named "mymaster"`},
		{state: mixed(), port: 6379},
		{state: mixed(), server: 6379, port: 6379},
		{state: mixed(), server: 7000, port: 7000},
		{state: unread, server: 7000, refused: "on n1: it does not answer"},
		{state: watched, port: 6379, refused: "on n1 is part of a Redis Cluster"},
	} {
		ask := carts()
		if ask.MasterName = tc.master; tc.server != 0 {
			ask.Server = adopttest.Addr("1", tc.server)
		}
		f := Find(tc.state, ask)
		if f.Spec.Port != tc.port || len(f.Refused) != min(1, len(tc.refused)) || !strings.Contains(strings.Join(f.Refused, ""), tc.refused) {
			t.Errorf("%+v: port %d, refused %q", ask, f.Spec.Port, f.Refused)
		}
	}
	all := All(alongside(two(), manualSetup()), Ask{Fleet: "shop"})
	var got []string
	for _, f := range all.Groups {
		got = append(append(got, f.Group), f.Refused...)
	}
	if d := cmp.Diff([]string{"mymaster", "cluster", "cluster-2"}, got); d != "" || len(all.Others) > 0 {
		t.Error(d, all.Others)
	}
}

func TestClusterWithSomeHostNamesIsRefused(t *testing.T) {
	state := adopttest.Cluster(7000)
	unitOf(state, "n2", 0).Redis.Cluster.Hostname = "kv-2"
	if f := Find(state, carts()); len(f.Refused) != 1 || !strings.Contains(f.Refused[0], "cluster-preferred-endpoint-type differs") {
		t.Errorf("%q", f.Refused)
	}
}
