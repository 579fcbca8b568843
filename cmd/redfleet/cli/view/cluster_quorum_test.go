package view

import (
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestClusterQuorum(t *testing.T) {
	up, down := fleet.ShardStatus{Master: &fleet.MasterStatus{}, Slots: fleet.SlotsOf(1)}, fleet.ShardStatus{}
	for want, shards := range map[string][]fleet.ShardStatus{
		"cluster; ": nil,
		"cluster: 3 of 3 masters up, a failover needs 2; ": {up, up, up, {Master: up.Master}, {Leaves: true}},
		"cluster: 1 of 3 masters up, a failover needs 2; ": {up, down, down},
	} {
		if got := clusterQuorum(shards, Style{}); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
