package blocked

import (
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/nodesconf"
)

func TestHasTakenOver(t *testing.T) {
	slots := make(fleet.Slots, 1)
	for name, tc := range map[string]struct {
		self, old nodesconf.Node
		want      bool
	}{
		"it has all slots":           {nodesconf.Node{Slots: slots}, nodesconf.Node{ID: "old"}, true},
		"it is still a replica":      {nodesconf.Node{Replica: true}, nodesconf.Node{ID: "old", Slots: slots}, false},
		"the blocked one has slots":  {nodesconf.Node{Slots: slots}, nodesconf.Node{ID: "old", Slots: slots}, false},
		"the blocked one replicates": {nodesconf.Node{Slots: slots}, nodesconf.Node{ID: "old", Replica: true}, false},
		"the blocked one is unknown": {nodesconf.Node{Slots: slots}, nodesconf.Node{ID: "other"}, false},
		"the shard has no slots":     {nodesconf.Node{}, nodesconf.Node{ID: "old"}, false},
	} {
		tc.self.ID = "self"
		view := nodesconf.View{Myself: "self", Nodes: []nodesconf.Node{tc.self, tc.old}}
		if got := hasTakenOver(view, "old"); got != tc.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
