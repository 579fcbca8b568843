package coordinator

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// TestWritesOfAWholeNewGroup checks that a group is created with its users and node keys, and that
// a TLS group needs an issuer.
func TestWritesOfAWholeNewGroup(t *testing.T) {
	t.Parallel()
	state := fleet.State{
		Spec: &fleet.SpecRecord{Spec: fleet.Spec{Groups: []fleet.GroupSpec{
			{Name: "g0", Nodes: []string{"n1", "n2"}, Users: []fleet.UserSpec{{Name: "shop"}}},
			{Name: "g1", TLS: fleet.TLSOn},
		}}},
		Reports: map[string]fleet.ReportRecord{"n2": {Report: fleet.Report{OwnKey: true}}},
	}
	create := func(name string) plan.Plan {
		return plan.Plan{Create: []fleet.Group{{Format: fleet.Format, Name: name, ID: name, CredentialsVersion: 1}}}
	}
	f := newFixture(t, 1)
	f.apply(fleet.SpecRecord{})
	f.leads(func(ctx context.Context, wr *writer) error {
		if err := wr.write(ctx, state, create("g1")); err == nil || !strings.Contains(err.Error(), "cannot sign") {
			t.Errorf("without a CA: %v", err)
		}
		return wr.write(ctx, state, create("g0"))
	})
	created := f.loadState().Groups
	if g := created["g0"]; len(created) != 1 || !slices.Equal(fleet.UserNames(g.UserList.Users), []string{"shop"}) || !slices.Equal(g.KeyNodes, []string{"n2"}) {
		t.Errorf("the groups are %+v", created)
	}
}

// TestWritesRefuseOnlyAnOversizedGroup checks that a group whose creation failed for another reason can be retried.
func TestWritesRefuseOnlyAnOversizedGroup(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.apply(fleet.SpecRecord{})
	f.put(f.keys.Group("taken"), []byte("theirs"))
	f.leads(func(ctx context.Context, wr *writer) error {
		for _, c := range []struct {
			name    string
			size    int
			want    error
			refused bool
		}{{"taken", 0, consul.ErrConflict, false}, {"large", 1 << 20, consul.ErrTooLarge, true}} {
			g := fleet.Group{Format: fleet.Format, Name: c.name, ID: c.name, CredentialsVersion: 1, Decision: fleet.Decision{Reason: strings.Repeat("x", c.size)}}
			err := wr.write(ctx, fleet.State{Spec: &fleet.SpecRecord{}}, plan.Plan{Create: []fleet.Group{g}})
			if why := wr.oversized.decisions[c.name]; !errors.Is(err, c.want) || (why != "") != c.refused {
				t.Errorf("%s: the write: %v; refused: %q", c.name, err, why)
			}
		}
		return nil
	})
}
