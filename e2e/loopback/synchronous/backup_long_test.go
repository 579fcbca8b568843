//go:build long

package synchronous

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/writetest"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/data/backup"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

func TestBackupAndRestoreLong(t *testing.T) {
	t.Parallel()
	store := t.TempDir()
	r := newRig(t, 3)
	r.create()
	r.planned("backup", func() { r.Run("backup", "main", "--to", t.TempDir()) })
	r.planned("log-on", func() {
		r.set("backup", fmt.Sprintf(`{ to = %q, every = "1d", log = true }`, store))
		r.waitLogged()
	})
	r.checkReadsAreNotLogged()
	r.planned("switchover", r.switchover)
	point, listing := r.waitLogged()
	if len(listing.Backups) != 1 || listing.LogProblem != "" { // a stalled host can cause gaps, so package backup tests for those
		t.Errorf("the log is broken: %+v", listing)
	}

	kept := slices.Clone(r.acknowledged)
	r.planned("backup-verify", func() { r.Run("backup", "verify", "main") })
	errtest.Must(t, r.client().Del(t.Context(), kept[0].Key).Err())
	r.planned("restore-match", func() { r.Run("restore", "main", "--to", point.Format(time.RFC3339), "--match", kept[0].Key) })
	r.waitLogged()
	r.Run("restore", "main", "--to", point.UTC().Format(time.DateTime)+" UTC", "--overwrite", "main")
	undone, err := r.acknowledged[len(kept):].Missing(t.Context(), r.client())
	if later := len(r.acknowledged) - len(kept); err != nil || len(undone) != later {
		t.Errorf("the restore undid %d of %d later writes (error: %v)", len(undone), later, err)
	}
	r.acknowledged = kept
	r.fault("crash-after-restore", r.crashMaster)
}

// waitLogged waits until the log can restore a point after all writes so far.
func (r *rig) waitLogged() (point time.Time, listing backup.Listing) {
	r.t.Helper()
	point = time.Now().Add(2 * time.Second).Truncate(time.Second)
	waittest.NoError(r.t, waitLimit, func() error {
		time.Sleep(time.Second) // each attempt starts a process
		r.JSON(&listing, "backup", "list", "main")
		return fleettest.Expect(slices.ContainsFunc(listing.Windows, func(w backup.Window) bool { return w.To.After(point) }),
			"the log does not reach %v: %+v", point, listing)
	})
	return point, listing
}

// checkReadsAreNotLogged compares the growth of the log with that of the replication stream, to which each confirmation adds.
func (r *rig) checkReadsAreNotLogged() {
	master, _ := r.roles()
	offset := func() int64 {
		info := r.direct(master, fleet.DefaultPort).InfoMap(r.t.Context(), "replication")
		n, err := strconv.ParseInt(info.Item("Replication", "master_repl_offset"), 10, 64)
		errtest.Must(r.t, err)
		return n
	}
	_, before := r.waitLogged()
	from, c := offset(), r.client()
	reader := writetest.Start(r.t, "w:", 0, func(ctx context.Context, w *writetest.Write) error {
		return c.Exists(context.WithoutCancel(ctx), w.Key).Err()
	})
	reader.WaitMoreWithin(r.t, waitLimit, 5000)
	reader.Stop().NoError(r.t)
	_, after := r.waitLogged()
	stream, log := offset()-from, after.LogSize-before.LogSize
	r.t.Logf("synchronous step=reads reads=%d stream_bytes=%d log_bytes=%d", len(reader.Acknowledged()), stream, log)
	if log > stream/10 {
		r.t.Errorf("reads added %d bytes to the log", log)
	}
}
