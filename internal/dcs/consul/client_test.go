package consul_test

import (
	"context"
	"slices"
	"testing"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul/devconsultest"
)

func TestWithOnWriteSeesOnlyItsOwnCommits(t *testing.T) {
	shared := devconsultest.InProcess(t, devconsul.Options{})
	var seen []string
	own := shared.WithOnWrite(func(_ context.Context, ops []consul.Op) { seen = append(seen, ops[0].Key()) })
	for key, c := range map[string]*consul.Client{"shared": shared, "own": own} {
		if _, err := c.Txn(t.Context(), consul.Create(key, nil)); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := own.Txn(t.Context(), consul.Create("shared", nil)); err == nil {
		t.Error("an existing key was created")
	}
	if !slices.Equal(seen, []string{"own"}) {
		t.Errorf("the callback saw %q", seen)
	}
}
