//go:build long

package connect

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
)

// TestApplicationUserLong checks that url hands out the user that init writes, and what that user may do.
func TestApplicationUserLong(t *testing.T) {
	t.Parallel()
	l := startLab(t, "--proxy")
	spec := l.AppendFile("spec.toml", l.ApplicationUser())
	if r := l.Try("spec", "check", spec); r.Code != 0 || r.Contains("warning") {
		t.Errorf("spec check: %s", r)
	}
	l.Run("apply", spec, "--yes", "--wait")
	l.prints("redfleet credentials show main --user app", "url")
	check := func(address string, replies map[string]string) {
		t.Helper()
		for command, want := range replies {
			args := append([]string{"--no-auth-warning", "-u", address}, strings.Fields(command)...)
			if r := fleettest.Exec(exec.CommandContext(t.Context(), "redis-cli", args...)); !strings.HasPrefix(r.Stdout, want) {
				t.Errorf("%s: want %q, got %s", command, want, r)
			}
		}
	}
	replies := map[string]string{
		"acl whoami": "app", "set a 1": "OK", "role": "master", "client list": "id=", "publish __news 1": "0",
		"eval return(redis.call('publish','news',1)) 0": "0",
		"config get requirepass":                        "NOPERM", "acl setuser app +@all": "NOPERM",
		"client kill user default": "NOPERM", "publish __sentinel__:hello 1": "NOPERM",
	}
	check(l.Run("url", "--with-password"), replies)
	l.Run("restart", "main", "--yes", "--wait", "--soak", "1s", "--skip-gate", "fsync,latency") // the servers read their files
	l.Run("verify", "--wait")
	check(l.Run("url", "--with-password", "--via", "master"), replies)
	check(l.Run("url", "--with-password", "--user", "default"), map[string]string{"acl whoami": "default"})
}
