//go:build long

package synchronous

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestAOFGapIsRepairedLong starts the agents on replicas that have had a dual-channel sync, as 0.4.0 allowed.
func TestAOFGapIsRepairedLong(t *testing.T) {
	t.Parallel()
	r, ctx := newRig(t, 3, "valkey-9.1.0"), t.Context()
	r.spec["engine"] = `{ name = "valkey", version = "9.1.0" }`
	r.create()
	r.waitInSync(1, 2, 3)
	master, replicas := r.roles()
	r.syncOverTwoChannels(master, replicas)

	slow := r.direct(replicas[0], fleet.DefaultPort)
	errtest.Must(t, slow.ConfigSet(ctx, "rdb-key-save-delay", fmt.Sprint(2*waitLimit.Microseconds())).Err())
	r.powerOn(1, 2, 3)
	r.waitInSync(master, replicas[1])
	pid, rewriter := slow.InfoMap(ctx).Item("Server", "process_id"), 0
	waittest.For(t, waitLimit, "the replica rewrites its AOF", func() bool {
		children, _ := os.ReadFile(fmt.Sprintf("/proc/%s/task/%[1]s/children", pid))
		rewriter, _ = strconv.Atoi(strings.TrimSpace(string(children)))
		return rewriter > 0
	})
	errtest.Must(t, slow.ConfigSet(ctx, "rdb-key-save-delay", "0").Err())
	errtest.Must(t, syscall.Kill(rewriter, syscall.SIGKILL)) // a failed rewrite must be repeated
	r.waitInSync(1, 2, 3)
	if status := slow.InfoMap(ctx).Item("Persistence", "aof_last_bgrewrite_status"); status != "ok" {
		t.Errorf("the replica is in sync, but the status of its rewrite is %q", status)
	}

	confirmed, err := r.client().Incr(ctx, "counter").Result()
	errtest.Must(t, err)
	r.PowerOff(1, 2, 3)
	r.powerOn(replicas...)
	r.waitMaster(replicas...)
	if left, err := r.client().Get(ctx, "counter").Int64(); left != confirmed {
		t.Errorf("the counter was %d, and is %d after the restart (error: %v)", confirmed, left, err)
	}
}

// syncOverTwoChannels stops the agents, and increments a counter while each replica syncs in full.
func (r *rig) syncOverTwoChannels(master int, replicas []int) {
	t, ctx, source := r.t, r.t.Context(), r.direct(master, fleet.DefaultPort)
	for i := 1; i <= 3; i++ {
		errtest.Must(t, r.Agents[i].Stop())
		errtest.Must(t, r.direct(i, fleet.DefaultPort).ConfigSet(ctx, "dual-channel-replication-enabled", "yes").Err())
	}
	errtest.Must(t, source.Incr(ctx, "counter").Err())
	errtest.Must(t, source.ConfigSet(ctx, "rdb-key-save-delay", "1000000").Err())
	for _, i := range replicas {
		replica := r.direct(i, fleet.DefaultPort)
		waittest.For(t, waitLimit, "the replica has buffered writes during a sync", func() bool {
			source.Incr(ctx, "counter")
			info := replica.InfoMap(ctx)
			linked := info.Item("Replication", "master_link_status") == "up"
			if linked && info.Item("Replication", "replicas_repl_buffer_peak") == "0" {
				errtest.Must(t, replica.Do(ctx, "REPLICAOF", "NO", "ONE").Err())
				errtest.Must(t, replica.Do(ctx, "REPLICAOF", r.Host(master), fleet.DefaultPort).Err())
				return false
			}
			return linked
		})
	}
	errtest.Must(t, source.ConfigSet(ctx, "rdb-key-save-delay", "0").Err())
}
