package apply

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestDisabledCommandBecomesARule starts a server from the file that an adopted one has after its move.
func TestDisabledCommandBecomesARule(t *testing.T) {
	target := adoptedTarget(fleet.KindRedis)
	target.Password, _ = secret.NewPassword("of-the-group")
	target.Goal.Addr = fleet.Addr{Host: "127.0.0.1", Port: redistest.FreePort(t, "127.0.0.1")}
	target.Rotated.Changed, target.Rotated.Users.Default = 1, fleet.DefaultRules{"+@all", "-flushall"}
	for i := range target.Rotated.Users.All {
		u := &target.Rotated.Users.All[i]
		u.Commands = append(u.Commands, "-flushall")
	}
	unmoved := map[string]string{"app": "on " + secret.Hash("old") + " ~* -@all +set +get"}
	if changed := target.ChangedSinceAdoption(unmoved); len(changed) > 0 {
		t.Errorf("before the move: %q", changed)
	}

	f, err := redisconf.Parse(fmt.Appendf(nil, "bind 127.0.0.1\nport %d\nsave \"\"\nrequirepass of-the-group\n"+
		"rename-command FLUSHALL \"\"\nrename-command KEYS \"\"\n", target.Goal.Addr.Port))
	errtest.Must(t, err)
	target.withPasswords(f)
	conf := redistest.Write(t, t.TempDir(), "redis.conf", f.Bytes())
	server := redistest.Start(t, conf, target.Goal.Addr.String(), "of-the-group").Client.Conn()
	defer server.Close()
	if err := server.FlushAll(t.Context()).Err(); !strings.Contains(fmt.Sprint(err), "NOPERM") {
		t.Errorf("FLUSHALL as default: %v", err)
	}
	user, password := fleet.ForAdmin.Login("of-the-group")
	errtest.Must(t, server.AuthACL(t.Context(), user, password).Err())
	errtest.Must(t, server.FlushAll(t.Context()).Err())
	if server.Keys(t.Context(), "*").Err() == nil {
		t.Error("a command that no rule denies was enabled")
	}
}
