package distro

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/systemd"
)

// TestServersInOneDirectory surveys two real servers with their own dbfilename.
func TestServersInOneDirectory(t *testing.T) {
	const aof = "appendonly yes\n"
	for name, tc := range map[string]struct {
		first, second, live string
		refused, sharesAOF  bool
	}{
		"no AOF":             {sharesAOF: true},
		"one AOF":            {second: aof, sharesAOF: true},
		"two names":          {first: aof, second: aof + "appendfilename b.aof\n"},
		"one name":           {first: aof, second: aof, refused: true, sharesAOF: true},
		"AOF at next start":  {first: aof, second: aof, live: "no", refused: true, sharesAOF: true},
		"AOF until it stops": {first: aof, live: "yes", refused: true, sharesAOF: true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			var units []systemd.Unit
			for i, lines := range []string{tc.first, tc.second} {
				port := redistest.FreePort(t, "127.0.0.1")
				conf := redistest.Write(t, dir, fmt.Sprint(i, ".conf"), fmt.Appendf(nil,
					"bind 127.0.0.1\nport %d\ndir %s\nrequirepass planted-password\ndbfilename %d.rdb\n%s", port, dir, i, lines))
				p := redistest.Start(t, conf, fmt.Sprint("127.0.0.1:", port), "planted-password")
				if i == 1 && tc.live != "" {
					p.Do("CONFIG", "SET", "appendonly", tc.live)
				}
				units = append(units, systemd.Unit{Name: fmt.Sprintf("redis-server@%d.service", i), Running: true,
					Argv: []string{"/usr/bin/redis-server", conf}})
			}
			none := func(context.Context, string) (map[string]string, error) { return nil, nil }
			s := surveyor{Host: "127.0.0.1", DataDir: t.TempDir(), Defaults: none, Seeds: none,
				Digest: func(secret.Password) string { return "" }, Network: redis.Network{Timeout: waittest.Limit},
				Units:    func(context.Context, ...string) ([]systemd.Unit, error) { return units, nil },
				Validate: func(context.Context, string, fleet.Directives) (engine.Verdict, error) { return engine.Verdict{}, nil }}
			for _, u := range errtest.Value(s.Survey(t.Context())) {
				if strings.Contains(fmt.Sprint(u.Refused), "also stores its data") != tc.refused {
					t.Errorf("%s: refusals: %q", u.Unit, u.Refused)
				}
			}
			shares := func(dir string) bool {
				return errtest.Value(s.Units.SharesAOF(t.Context(), fleet.Origin{Unit: units[0].Name, Dir: dir}, "appendonly.aof"))
			}
			if shares(dir) != tc.sharesAOF || shares(t.TempDir()) {
				t.Errorf("SharesAOF is %t, and %t for another directory", shares(dir), shares(t.TempDir()))
			}
		})
	}
}
