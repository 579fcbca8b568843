package stats

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/internal/fleet"
)

func addr(port int) fleet.Addr { return fleet.Addr{Host: "127.0.0.1", Port: port} }

func TestCombine(t *testing.T) {
	t.Parallel()
	servers := []Server{{Node: "n1", Addr: addr(1)}, {Node: "n2", Addr: addr(2)}, {Node: "n3", Addr: addr(3)}, {Node: "n4", Addr: addr(4)},
		{Node: "n5", Addr: addr(5), Problem: "offline"}, {Node: "n6", Addr: addr(6)}}
	readings := []Reading{
		{Addr: addr(1), Shard: 1, Primary: true, Lags: map[string]int64{addr(2).String(): 7}, Slow: []SlowEntry{{At: time.Unix(1, 0), Command: "KEYS"}},
			Figures: &Figures{Memory: 10, MaxMemory: 100, Keys: 5, Clients: 1, Commands: 2, Hits: 3, Evictions: 4, Lag: new(int64(7))}},
		{Addr: addr(2), Shard: 1, Figures: &Figures{Memory: 9, Keys: 6}, Slow: []SlowEntry{{At: time.Unix(2, 0), Command: "SORT"}}},
		{Addr: addr(3), Shard: 2, Primary: true,
			Figures: &Figures{Memory: 20, MaxMemory: 100, Keys: 6, Clients: 2, Commands: 3, Misses: 1, Evictions: 1, Lag: new(int64(2))}},
		{Addr: addr(4), Shard: 2, Primary: true, Figures: &Figures{Memory: 1, Commands: 99}}, // still joining
		{Addr: addr(6), Shard: 3, Primary: true},
		{Addr: addr(7), Shard: 4, Primary: true, Figures: &Figures{Keys: 1000}}, // no longer a member
	}
	g := Combine("main", servers, readings)
	want := &Figures{Memory: 30, MaxMemory: 200, Keys: 11, Clients: 3, Commands: 5, Hits: 3, Misses: 1, Evictions: 5, HitRate: new(0.75), Lag: new(int64(7))}
	if diff := cmp.Diff(want, g.Total); diff != "" {
		t.Error(diff)
	}
	if lag := g.Servers[1].Figures.Lag; lag == nil || *lag != 7 || g.Servers[3].Figures.Lag != nil {
		t.Errorf("only connected replicas have a lag: %+v", g.Servers)
	}
	if g.Servers[4].Problem != "offline" || g.Servers[5].Problem != "the server is not responding" || g.Servers[5].Figures != nil {
		t.Errorf("servers without figures: %+v", g.Servers[4:])
	}
	if len(g.Slow) != 2 || g.Slow[0].Command != "SORT" || g.Slow[0].Node != "n2" {
		t.Errorf("slow log: %+v", g.Slow)
	}
	readings[2].Figures.MaxMemory = 0
	if limit := Combine("main", servers, readings).Total.MaxMemory; limit != 0 {
		t.Errorf("the limit is %d although a master has none", limit)
	}
	if total := Combine("main", servers, readings[1:2]).Total; total != nil {
		t.Errorf("a total without a master: %+v", total)
	}
}

func TestFullShards(t *testing.T) {
	t.Parallel()
	readings := []Reading{{Addr: addr(1), Shard: 1, Primary: true, Figures: &Figures{Memory: 89, MaxMemory: 100}},
		{Addr: addr(2), Shard: 2, Primary: true, Figures: &Figures{Memory: 90, MaxMemory: 100}},
		{Addr: addr(3), Shard: 3, Primary: true, Figures: &Figures{Memory: 90}}}
	servers := []Server{{Addr: addr(1), Shard: new(1)}, {Addr: addr(2), Shard: new(2)}, {Addr: addr(3), Shard: new(3)}}
	if diff := cmp.Diff([]int{2}, Combine("main", servers, readings).FullShards); diff != "" {
		t.Error(diff)
	}
	if full := Combine("main", []Server{{Addr: addr(2)}}, readings).FullShards; full != nil {
		t.Errorf("a group that is no cluster has the full shards %v", full)
	}
}

func TestHistory(t *testing.T) {
	t.Parallel()
	start := time.Unix(1_800_000_000, 0)
	sample := func(step int, keys int64) Sample {
		return NewSample(start.Add(time.Duration(step)*Interval), Figures{Keys: keys, Hits: 1, Misses: float64(step), Lag: new(keys)})
	}
	h := NewHistory([]Reading{
		{Shard: 1, Samples: []Sample{sample(-720, 1), sample(0, 10), sample(1, 11)}},
		{Shard: 1, Samples: []Sample{sample(1, 12), sample(3, 13), sample(4, 14)}}, // its successor; the last sample is too recent
		{Shard: 2, Samples: []Sample{sample(0, 100), sample(1, 100)}},
		{Shard: 2, MasterSamples: []Sample{sample(1, 101), sample(3, 102)}}, // a replica's samples only fill gaps
	}, nil, start.Add(4*Interval+time.Second))
	got, _ := json.Marshal([]any{h.Masters, h.Keys, h.HitRate, h.Lag, h.MaxMemory, h.Marks})
	const want = `[[2,2,0,2],[110,112,null,115],[1,0.5,null,0.25],[100,100,null,102],[null,null,null,null],[]]`
	if string(got) != want || !h.Start.Equal(start) {
		t.Errorf("from %s:\n got %s\nwant %s", h.Start, got, want)
	}
}
