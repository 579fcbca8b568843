package records

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul/devconsultest"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestLoadGroup checks that reports of other groups' nodes are read only if one of the group's own
// records is missing.
func TestLoadGroup(t *testing.T) {
	_, client := devconsultest.Connect(t, devconsul.Options{})
	k := fleet.KeysOf("shop")
	all := []consul.Op{
		consul.Set(k.Spec(), []byte(`{"format":1,"spec":{"fleet":{"name":"shop"},"groups":[{"name":"a","nodes":["n1"]},{"name":"b","nodes":["n10"]}]}}`)),
		consul.Set(k.Control(), []byte(`{"format":1}`)), consul.Set(k.Group("a"), []byte(`{"format":1,"name":"a"}`)),
		consul.Set(k.Locations(), []byte(`{"format":1,"zones":{"n1":"east"}}`)),
	}
	for _, node := range []string{"n1", "n10", "n2"} {
		record := []byte(`{"format":1,"node":"` + node + `"}`)
		all = append(all, consul.Set(k.Goal(node), record), consul.Set(k.Report(node), record), consul.Set(k.News(node), nil))
	}
	for _, step := range []struct {
		ops  []consul.Op
		want string
	}{
		{all, "n1"},
		{[]consul.Op{consul.Set(k.Goal("n1"), []byte(`{"format":1,"node":"n1","instances":[{"group":"a","servers":[{"node":"n2"}]}]}`))}, "n1 n2"},
		{[]consul.Op{consul.Delete(k.News("n1"))}, "n1 n10 n2"},
	} {
		if _, err := client.Txn(t.Context(), step.ops...); err != nil {
			t.Fatal(err)
		}
		state, err := LoadGroup(t.Context(), client, "shop", "a", time.Now())
		if got := strings.Join(slices.Sorted(maps.Keys(state.Reports)), " "); err != nil || got != step.want || state.Control == nil || state.Services == nil {
			t.Errorf("the reports of %q, want %q; %v", got, step.want, err)
		}
		if got := state.ZoneOf("n1"); got != "east" {
			t.Errorf("the zone of n1 is %q", got)
		}
	}
}
