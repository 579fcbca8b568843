//go:build e2e

package replace

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machinetest"
)

// TestUnixSocket checks that rollouts remove and add the socket, through which any local user reaches the local server.
func TestUnixSocket(t *testing.T) {
	t.Parallel()
	const socket, enabled = "/run/redfleet-redis/main-6379/redis.sock", "[group.config]\nunixsocket = true\n"
	ctx := machinetest.Context(t, 8*time.Minute)
	f := machinetest.New(ctx, t, machinetest.Options{})
	f.BringUp(ctx, t, enabled)
	password := f.Password(ctx, t)
	check := func() {
		t.Helper()
		master := f.Master(ctx, t)
		for _, n := range f.Nodes {
			got := machinetest.Shell(ctx, t, n, fmt.Sprintf(`runuser -u nobody -- sh -c 'redis-cli -s %s ping
REDISCLI_AUTH=%s redis-cli -s %[1]s role | head -n 1; ls /var/lib/redfleet/redis-main-6379; true' 2>&1`, socket, password))
			role := map[bool]string{true: "master", false: "slave"}[n == master]
			if !strings.Contains(got, "NOAUTH") || !strings.Contains(got, role) || !strings.Contains(got, "Permission denied") {
				t.Errorf("the %s on %s:\n%s", role, n.Name, got)
			}
		}
	}
	check()
	f.Apply(ctx, t, f.Spec(""), "--yes", "--wait", "--soak", "1s")
	for _, n := range f.Nodes {
		machinetest.Run(ctx, t, n, "test", "!", "-e", socket)
	}
	f.Apply(ctx, t, f.Spec(enabled), "--yes", "--wait", "--soak", "1s")
	check()
	f.WaitServing(ctx, t)
}
