package view

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestStatusShowsZones(t *testing.T) {
	master := &fleet.MasterStatus{Node: "n1", Addr: fleet.Addr{Host: "a", Port: 1}}
	replicas := []fleet.ReplicaStatus{{Node: "n2", Addr: fleet.Addr{Host: "b", Port: 1}, Link: "up"}}
	shards := []fleet.ShardStatus{{Shard: 1, Master: master, Replicas: replicas}}
	zones := map[string]string{"n1": "east"}
	for name, c := range map[string]struct {
		group fleet.Assessment
		// want is part of the output. If it is empty, the output must not mention zones or a preference.
		want string
	}{
		"no zones":                {fleet.Assessment{Master: master, Replicas: replicas, Proxies: []fleet.ProxyStatus{{}}}, ""},
		"a cluster without zones": {fleet.Assessment{Topology: fleet.Cluster, Shards: shards}, ""},
		"servers": {fleet.Assessment{Master: master, Replicas: replicas, Zones: zones},
			"address zone state master n1 a:1 east replica n2 b:1 - link up"},
		"sentinels": {fleet.Assessment{Sentinels: []fleet.SentinelStatus{{Node: "n1", OK: true}}, Zones: zones}, "east ok"},
		"a cluster": {fleet.Assessment{Topology: fleet.Cluster, Shards: shards, Zones: zones},
			"address zone state 1 master n1 a:1 east no slots 1 replica n2 b:1 - link up"},
		"proxies":               {fleet.Assessment{Proxies: []fleet.ProxyStatus{{Name: "p1", Zone: "west", State: "leads"}}}, "west routing"},
		"a master in its place": {fleet.Assessment{Preference: &fleet.Preference{Summary: "preferred"}}, ""},
		"a master that is away": {fleet.Assessment{Preference: &fleet.Preference{Away: true, Summary: "it returns soon"}},
			"it returns soon"},
	} {
		var out, colored strings.Builder
		errtest.Must(t, group(&out, "shop", c.group, Style{}))
		errtest.Must(t, group(&colored, "shop", c.group, Style{Color: true}))
		if got := strings.Join(strings.Fields(out.String()), " "); !strings.Contains(got, c.want) {
			t.Errorf("%s: want %q in:\n%s", name, c.want, &out)
		}
		both := out.String() + colored.String()
		if c.want == "" && (strings.Contains(both, "zone") || strings.Contains(both, "prefer")) {
			t.Errorf("%s: nothing about zones is expected in:\n%s", name, both)
		}
	}
}
