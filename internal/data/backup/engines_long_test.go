//go:build long

package backup

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

// Field expiries need the engine's newest RDB format, in the snapshot and in the log.
func TestBackupOfFieldExpiriesLong(t *testing.T) {
	cache, _ := os.UserCacheDir()
	for _, engine := range []string{"redis-8.8.0", "valkey-9.1.0"} {
		t.Run(engine, func(t *testing.T) {
			bin := filepath.Join(cache, "redfleet", "engines", engine, "bin")
			if _, err := os.Stat(bin); err != nil {
				t.Fatalf("this test needs %s: .ci/engines --fetch %[1]s", engine)
			}
			t.Setenv("PATH", bin)
			r := newRig(t, 1)
			at := time.Now().Add(time.Hour).UnixMilli()
			r.servers[0].Do("HSETEX", "cart", "PXAT", at, "FIELDS", 1, "snapshot", 1)
			r.takePieces()
			r.servers[0].Do("HSETEX", "cart", "PXAT", at, "FIELDS", 1, "log", 1)
			restored := r.load(r.unpacked(r.find("", r.second(r.follow(FollowOptions{}))), 0))
			got := restored.Do("HPEXPIRETIME", "cart", "FIELDS", 2, "snapshot", "log").([]any)
			if got[0] != at || got[1] != at {
				t.Errorf("the fields expire at %v, want %d", got, at)
			}
		})
	}
}
