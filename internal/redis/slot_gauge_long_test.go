//go:build long

package redis_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestClusterGaugeLong checks that each measuring method finds the slot with ten times the memory
// and load.
func TestClusterGaugeLong(t *testing.T) {
	cache, _ := os.UserCacheDir()
	for engine, counts := range map[string]string{"installed": "", "redis-8.8.0": "load memory", "valkey-9.1.0": "load"} {
		t.Run(engine, func(t *testing.T) {
			addr := fleet.Addr{Host: "127.0.0.1", Port: redistest.FreePort(t, "127.0.0.1")}
			conf := fmt.Sprintf("bind 127.0.0.1\nport %d\ncluster-port %d\ncluster-enabled yes\nrequirepass secret\n", addr.Port, redistest.FreePort(t, addr.Host))
			if bin := filepath.Join(cache, "redfleet", "engines", engine, "bin"); counts != "" {
				if _, err := os.Stat(bin); err != nil {
					t.Fatalf("this test needs %s: .ci/engines --fetch %[1]s", engine)
				}
				t.Setenv("PATH", bin)
				conf += "cluster-slot-stats-enabled yes\n"
			}
			p := redistest.Start(t, redistest.Write(t, t.TempDir(), "redis.conf", []byte(conf)), addr.String(), "secret")
			p.Do("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
			waittest.For(t, waittest.Limit, "it serves", func() bool { return strings.Contains(fmt.Sprint(p.Do("CLUSTER", "INFO")), "state:ok") })
			const heavy, light = "a \"b\"\n\xff", "c"
			round := func() {
				for i := range 100 {
					p.Client.Set(t.Context(), fmt.Sprintf("{%s}%d", heavy, i), strings.Repeat("x", 5000), 0)
					if i%10 == 0 {
						p.Client.Set(t.Context(), fmt.Sprintf("{%s}%d", light, i), strings.Repeat("x", 5000), 0)
					}
				}
			}
			round()
			busy := make(chan struct{})
			go func() {
				for t.Context().Err() == nil {
					round()
				}
				close(busy)
			}()
			t.Cleanup(func() { <-busy })
			g := redis.Gauge{Addr: addr, Password: "secret", Slots: fleet.AllSlots(), For: 500 * time.Millisecond}
			for what, ways := range map[string][2]measure{"memory": {g.SampledMemory, g.CountedMemory}, "load": {g.SampledLoad, g.CountedLoad}} {
				for counted, way := range ways {
					w, err := way(t.Context())
					if counted == 1 && !strings.Contains(counts, what) {
						if !errors.Is(err, redis.ErrNotCounted) {
							t.Errorf("%s is counted: %v", what, err)
						}
					} else if a, b := w[fleet.SlotOf(heavy)], w[fleet.SlotOf(light)]; err != nil || b == 0 || a <= b || what == "memory" && (a < 8*b || a > 12*b) {
						t.Errorf("%s, counted %d: %.0f against %.0f, %v", what, counted, a, b, err)
					}
				}
			}
		})
	}
}

type measure = func(context.Context) (map[int]float64, error)
