package distro

import (
	"strings"
	"testing"

	"github.com/prometheus/procfs"
)

// TestBindMounts checks that a move across mounts is refused before it can fail at a restart.
func TestBindMounts(t *testing.T) {
	table := []*procfs.MountInfo{{MountPoint: "/"}, {MountPoint: "/m/redis"}, {MountPoint: `/m/my\040data`}}
	for _, tc := range []struct{ from, to, want string }{
		{"/m/redis", "/m/redfleet", "under the mount /m/redis, but /m/redfleet is under /,"},
		{"/m/other", "/m/my data/redfleet", "under /m/my data,"},
		{"/m/redis/dump.rdb", "/m/redis/redfleet", ""},
		{"/m/redis2", "/m/redfleet", ""},
	} {
		if got := otherMount(table, tc.from, tc.to); !strings.Contains(got, tc.want) || (got == "") != (tc.want == "") {
			t.Errorf("%s to %s: %q, want %q", tc.from, tc.to, got, tc.want)
		}
	}
}
