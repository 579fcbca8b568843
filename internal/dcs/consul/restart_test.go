package consul

import (
	"context"
	"slices"
	"testing"

	"github.com/hashicorp/consul/api"
)

// TestLookAgainBetweenRequests checks that a watch drops its index, which an emptied Consul may never reach.
func TestLookAgainBetweenRequests(t *testing.T) {
	c, err := New(Options{Address: "127.0.0.1:1"})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var indexes []uint64
	_ = c.watch(ctx, "watching", func(q *api.QueryOptions) ([]Entry, *api.QueryMeta, error) {
		if indexes = append(indexes, q.WaitIndex); len(indexes) == 3 {
			cancel()
		}
		return nil, &api.QueryMeta{LastIndex: 50}, nil
	}, func([]Entry) { c.RestartWatches() })
	if want := []uint64{0, 0, 50}; !slices.Equal(indexes, want) {
		t.Errorf("the requests waited for the indexes %v, want %v", indexes, want)
	}
}
