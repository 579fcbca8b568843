package view

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/admin/inspect"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/stats"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestTop(t *testing.T) {
	t.Parallel()
	start := time.Date(2027, 1, 2, 3, 4, 0, 0, time.UTC)
	addr := fleet.Addr{Host: "127.0.0.1", Port: 6379}
	master := stats.Reading{Addr: addr, Role: fleet.RoleMaster, Primary: true,
		Slow: []stats.SlowEntry{{At: start, Micros: 12_340, Command: "SET", Arguments: []string{"a b", "\x1b[2J"}}},
		Figures: &stats.Figures{Memory: 3 << 19, MaxMemory: 1 << 30, Keys: 1_234_567, Clients: 12, Commands: 7.5, Hits: 1, Misses: 1,
			HitRate: new(0.5), Latency: new(int64(1340))}}
	for _, i := range []int{0, 1, 3} {
		master.Samples = append(master.Samples, stats.NewSample(start.Add(time.Duration(i)*stats.Interval), stats.Figures{Commands: float64(7000 * i)}))
	}
	g := stats.Combine("main", []stats.Server{{Node: "n1", Addr: addr}, {Node: "n2", Problem: "the agent is offline"}}, []stats.Reading{master})
	one, now := g, start.Add(18*time.Second)
	one.History = stats.NewHistory([]stats.Reading{master}, []stats.Mark{{At: start.Add(11 * time.Second), Kind: stats.MarkFailover, What: "n1 is master"}}, now)
	for want, groups := range map[string][]stats.Group{
		`shop/main  03:04:18

         now               peak     last 20s
memory   1.5 MiB of 1 GiB  1.5 MiB  ▁▁ ▁
keys     1.2M              1.2M     ▁▁ ▁
cmd/s    7.5               21k      ▁▃ █
clients  12                12       ▁▁ ▁
hits     50.0%             50.0%
evict/s  0                 0        ▁▁ ▁
lag      -                 -
latency  1.3 ms            1.3 ms
                                      F
F 03:04:11 n1 is master

server  role    memory            keys  cmd/s  clients  hits   evict/s  lag  latency
n1      master  1.5 MiB of 1 GiB  1.2M  7.5    12       50.0%  0        -    1.3 ms
n2      -       -                 -     -      -        -      -        -    -
n2: the agent is offline

slow log         server   took     command
Jan  2 03:04:00  n1:6379  12.3 ms  SET "a b" "\x1b[2J"
`: {one},
		`shop  03:04:18
group  memory            keys  cmd/s  clients  hits   evict/s  lag  latency
busy   0 B               0     9999   0        -      0        -    -
main   1.5 MiB of 1 GiB  1.2M  7.5    12       50.0%  0        -    1.3 ms
busy: memory is full or nearly full in shard 2
main on n2: the agent is offline
`: {g, {Name: "busy", FullShards: []int{2}, Total: &stats.Figures{Commands: 9999}}},
	} {
		var got strings.Builder
		errtest.Must(t, Top(&got, inspect.Top{Fleet: "shop", At: now, Groups: groups}, time.UTC, Style{}))
		if diff := cmp.Diff(want, got.String()); diff != "" {
			t.Error(diff)
		}
	}
}
