package elect_test

import (
	"errors"
	"strings"
	"testing"

	at "github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/elect"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestClusterIsPlaced(t *testing.T) {
	state := at.FreshCluster(3, 3, 1)
	at.Edit(state, "n2", func(r *fleet.ReportRecord) { r.Report.Zone = "b" })
	g := state.Spec.Spec.Groups[0]
	l, err := elect.Cluster(state, g, "id")
	if err != nil || len(l.Members()) != 6 {
		t.Fatal(l, err)
	}
	want := fleet.Decision{Node: "n1", Master: at.Server("n1"), Rule: elect.RulePlacement, Reason: "The initial masters are n1:6379, n2:6379, n3:6379; no shard has two copies on one node."}
	if d := elect.Placed(state, g, l); d != want {
		t.Errorf("the decision is %+v", d)
	}
	if m := elect.ClusterNodes(state, g)[1]; m.Name != "n2" || m.Zone != "b" || m.MaxInstances != 2 {
		t.Errorf("the second machine is %+v", m)
	}
}

func TestClusterIsRefused(t *testing.T) {
	type change = func(*fleet.Report, *fleet.GroupSpec)
	unit := func(port int, r *fleet.UnmanagedRedis) change {
		return func(report *fleet.Report, _ *fleet.GroupSpec) {
			report.Foreign = []fleet.Unmanaged{{Unit: "theirs.service", Addr: fleet.Addr{Port: port}, Redis: r}}
		}
	}
	version := func(v string) change {
		return func(r *fleet.Report, _ *fleet.GroupSpec) { r.Engines[0].Version = v }
	}
	member := &fleet.UnmanagedRedis{Cluster: &fleet.UnmanagedCluster{}}
	for name, tc := range map[string]struct {
		change     change
		kind       error
		found, way string
	}{
		"a node is not in": {func(r *fleet.Report, _ *fleet.GroupSpec) { r.Address = "" }, elect.ErrMissing, "n2", "no address"},
		"another engine":   {func(r *fleet.Report, _ *fleet.GroupSpec) { r.Engines[0].Name = fleet.EngineValkey }, elect.ErrMissing, "n2", "redis is not installed"},
		"data": {func(r *fleet.Report, _ *fleet.GroupSpec) {
			r.Instances = []fleet.InstanceReport{{Group: at.Group, Kind: fleet.KindRedis, Dataset: &fleet.Dataset{Present: true}}}
		}, elect.ErrUnfit, "found existing data for group main on n2", "redfleet group purge main"},
		"an old engine": {version("6.2.14"), elect.ErrUnfit, "n2 has redis 6.2.14", "needs 7.0 or later"},
		"mixed engines": {version("7.2.4"), elect.ErrUnfit, "n2 has redis 7.2.4, but n1 has 7.0.15", "install the same version on all"},
		"another patch": {change: version("7.0.9")},
		"no name": {func(_ *fleet.Report, g *fleet.GroupSpec) { g.Cluster.Announce = fleet.AnnounceHostname }, elect.ErrUnfit,
			"n3 has no announce_hostname", "set it in agent.toml"},
		"another cluster":              {unit(6380, member), elect.ErrUnfit, "on n2, theirs.service runs an instance of another cluster on port 6380", "redfleet adopt"},
		"another cluster at the first": {unit(6379, member), elect.ErrUnfit, "on port 6379", "another port"},
		"another cluster's bus": {func(r *fleet.Report, g *fleet.GroupSpec) { unit(7000, member)(r, g); g.Port = 17000 }, elect.ErrUnfit,
			"another cluster on port 7000", "another port"},
		"another cluster above":  {change: unit(6381, member)},
		"another cluster below":  {change: unit(6378, member)},
		"the package's server":   {change: unit(6379, &fleet.UnmanagedRedis{})},
		"one that is not read":   {change: unit(6379, nil)},
		"the bus port is taken":  {unit(16380, nil), elect.ErrUnfit, "on n2, theirs.service uses port 16380", "the cluster bus needs that port"},
		"more copies than nodes": {func(_ *fleet.Report, g *fleet.GroupSpec) { *g.Replicas = 3 }, elect.ErrUnfit, "cannot be placed", "add nodes"},
	} {
		state := at.FreshCluster(3, 3, 1)
		g := state.Spec.Spec.Groups[0]
		at.Edit(state, "n1", func(r *fleet.ReportRecord) { r.Report.Hostname = "one.example" })
		at.Edit(state, "n2", func(r *fleet.ReportRecord) { r.Report.Hostname = "two.example"; tc.change(&r.Report, &g) })
		_, err := elect.Cluster(state, g, "id")
		if !errors.Is(err, tc.kind) || err != nil && (!strings.Contains(err.Error(), tc.found) || !strings.Contains(err.Error(), tc.way)) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestFirstFaultOfANode checks that the fault that is hardest to fix is reported.
func TestFirstFaultOfANode(t *testing.T) {
	state := at.FreshCluster(3, 3, 1)
	g, r := state.Spec.Spec.Groups[0], state.Reports["n2"].Report
	for _, step := range []struct {
		harm func()
		want string
	}{
		{func() { r.Foreign = []fleet.Unmanaged{{Addr: fleet.Addr{Port: 16379}}} }, "the cluster bus"},
		{func() {
			r.Foreign = append(r.Foreign, fleet.Unmanaged{Addr: at.Server("n2"), Redis: &fleet.UnmanagedRedis{Cluster: &fleet.UnmanagedCluster{}}})
		}, "another cluster"},
		{func() { g.Cluster.Announce = fleet.AnnounceHostname }, "announce_hostname"},
		{func() { r.Engines[0].Version = "7.2.4" }, "an older engine"},
		{func() { r.Engines[0].Version = "6.2.6" }, "7.0 or later"},
		{func() { r = fleet.Report{} }, "no readable report"},
	} {
		step.harm()
		state.Reports["n2"] = fleet.ReportRecord{Report: r}
		if err := elect.Unfit(state, g, []string{"n2"}); err == nil || !strings.Contains(err.Error(), step.want) {
			t.Errorf("%v, want %q", err, step.want)
		}
	}
}

// TestStandbyClusterIsPlacedDespiteData checks that data of unknown origin blocks only the active site. A standby saves
// its data before it syncs.
func TestStandbyClusterIsPlacedDespiteData(t *testing.T) {
	for standby, want := range map[bool]error{false: elect.ErrUnfit, true: nil} {
		state := at.FreshCluster(3, 3, 1)
		g := state.Spec.Spec.Groups[0]
		g.Site = &fleet.SiteSpec{Servers: []string{"10.1.0.1:6379"}, Standby: standby}
		for _, node := range g.Nodes {
			at.Edit(state, node, func(r *fleet.ReportRecord) {
				r.Report.Instances = []fleet.InstanceReport{
					{Group: at.Group, Kind: fleet.KindRedis, Dataset: &fleet.Dataset{Present: true}},
				}
			})
		}
		if _, err := elect.Cluster(state, g, "id"); !errors.Is(err, want) {
			t.Errorf("standby %t: got %v, want %v", standby, err, want)
		}
	}
}
