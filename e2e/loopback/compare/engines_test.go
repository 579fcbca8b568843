//go:build long

package compare

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/e2e/harness/testmodule"
	"github.com/redfleet/redfleet/internal/data/keycopy"
	"github.com/redfleet/redfleet/internal/data/keycopy/keytest"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestOtherEnginesAndModulesLong compares a master with a replica of a newer engine, as during an upgrade.
func TestOtherEnginesAndModulesLong(t *testing.T) {
	module, err := testmodule.Build(t.Context(), t.TempDir(), "counter")
	errtest.Must(t, err)
	for _, engines := range [][2]string{{"redis-6.2.6", "redis-8.8.0"}, {"redis-6.2.6", "valkey-9.1.0"},
		{"redis-7.4.7", "redis-8.8.0"}, {"redis-8.8.0", "redis-8.8.0"}} {
		t.Run(engines[0]+" to "+engines[1], func(t *testing.T) {
			load, modules := "", engines[0] != "redis-6.2.6" // which cannot load the test module
			if modules {
				load = "loadmodule " + module
			}
			serve := func(engine, line string) (*redistest.Proc, keycopy.Server) {
				cache, _ := os.UserCacheDir()
				t.Setenv("PATH", filepath.Join(cache, "redfleet", "engines", engine, "bin"))
				p, addr := redistest.Serve(t, t.TempDir(), "", load, "replica-read-only no", line)
				return p, keycopy.Server{Addr: addr.String()}
			}
			master, at := serve(engines[0], "")
			keytest.Fill(t, master.Client, "loaded", 600)
			replica, replicaAt := serve(engines[1], "replicaof 127.0.0.1 "+master.Info("tcp_port"))
			waittest.For(t, waittest.Limit, "the link is up", func() bool { return replica.Info("master_link_status") == "up" })
			keytest.Fill(t, master.Client, "replicated", 600)
			add := map[bool]string{true: "COUNTER.ADD", false: "INCRBY"}[modules]
			master.Do(add, "same", 1)
			master.Do(add, "changed", 1)
			want, equal := []keycopy.Difference{{Key: keycopy.Key{Name: "changed"}, How: keycopy.OtherValue}}, int64(1201)
			vectors := engines[0] == "redis-8.8.0"
			for i := 0; vectors && i < 200; i++ {
				master.Do("VADD", []string{"vectors", "updated"}[i%2], "VALUES", 3, i, i*i%7, 1, fmt.Sprint("item", i))
			}
			master.Do("WAIT", 1, 0)
			if replica.Do(add, "changed", 1); vectors {
				replica.Do("VSETATTR", "updated", "item1", `{"n":1}`)
				want, equal = append(want, keycopy.Difference{Key: keycopy.Key{Name: "updated"}, How: keycopy.OtherValue}), equal+1
			}
			sh := keycopy.Shard{Master: at, Replicas: []keycopy.Server{replicaAt}}
			diffs, err := keycopy.CompareReplicas(t.Context(), sh, keycopy.ReplicaOptions{})
			errtest.Must(t, err)
			if diff := cmp.Diff(want, diffs[0].Keys); diff != "" || diffs[0].Equal != equal || diffs[0].Err != nil {
				t.Errorf("%s, %v\n%s", diffs[0], diffs[0].Err, diff)
			}
		})
	}
}
