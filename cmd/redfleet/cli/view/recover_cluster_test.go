package view

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/recovery"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestRecoveredClusterNamesItsMasters(t *testing.T) {
	var b strings.Builder
	g := recovery.GroupDoc{Name: "carts", Topology: fleet.Cluster, Shards: []fleet.ShardStatus{{Master: &fleet.MasterStatus{Node: "n2", Addr: fleet.Addr{Port: 6380}}}, {}}}
	if err := Recovery(&b, recovery.Document{Groups: []recovery.GroupDoc{g}}, Style{}); err != nil || !strings.Contains(b.String(), "n2:6380, not seen") {
		t.Errorf("%v\n%s", err, b.String())
	}
}
