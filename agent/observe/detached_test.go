package observe

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/site"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestDetachedServerIsNoMaster matters because a master's files rank above those of its replicas, even if they are older.
func TestDetachedServerIsNoMaster(t *testing.T) {
	t.Parallel()
	o := New(t.TempDir(), nil, nil, time.Now)
	defer o.Close()
	g := fleet.InstanceGoal{ID: "redis-main-6379", Kind: fleet.KindRedis, Synchronous: 1}
	dir := apply.Dir(o.DataDir, g.ID)
	errtest.Must(t, os.MkdirAll(dir, 0o700))
	errtest.Must(t, os.WriteFile(filepath.Join(dir, "redis.conf"), []byte("port 6379\nreplicaof 127.0.0.1 0\n"), 0o600))
	for _, g.Site = range []*fleet.SiteGoal{nil, {}} { // a group keeps its site state after its standby is removed
		if d, err := o.Disk(g, converge.Memory{}); err != nil || d.Follows != site.Nowhere() {
			t.Errorf("site %v: the server follows %q (%v), want %q", g.Site, d.Follows, err, site.Nowhere())
		}
	}
}
