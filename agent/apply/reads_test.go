package apply

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/rdbtest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestRefusalFromTheStart checks which starts get replica-serve-stale-data no, and which of them the agent will revert.
func TestRefusalFromTheStart(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		spec, conf             string
		master, files, discard bool
		want                   string
		awaits                 bool
	}{
		"empty":                 {want: "no", awaits: true},
		"after an earlier sync": {conf: "replica-serve-stale-data yes\n", want: "no", awaits: true},
		"with data":             {files: true},
		"its data is set aside": {files: true, discard: true, want: "no", awaits: true},
		"the first master":      {master: true},
		"the spec says yes":     {spec: "yes", want: "yes"},
		"the spec says no":      {spec: "no", want: "no"},
		"its own file says so":  {conf: "slave-serve-stale-data no\n", want: "no"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, target := ready(t)
			dir := Dir(a.DataDir, target.Goal.ID)
			if c.spec != "" {
				target.Goal.Config = fleet.Directives{redis.ServeStale: {c.spec}}
			}
			if c.conf != "" {
				errtest.Must(t, os.WriteFile(filepath.Join(dir, redisConf), []byte(c.conf), 0o600))
			}
			if c.files {
				errtest.Must(t, os.WriteFile(filepath.Join(dir, "dump.rdb"), []byte(rdbtest.RDB("k")), 0o600))
			}
			s := converge.Step{Kind: converge.StartRedis, Priority: 100, Discard: c.discard}
			if !c.master {
				s.Follow = fleet.Addr{Host: "192.0.2.1", Port: 6379}
			}
			for range 2 { // a restart before the sync changes nothing
				errtest.Must(t, a.Prepare(t.Context(), s, target))
				got := lastArg(errtest.Value(ReadConf(filepath.Join(dir, redisConf))), redis.ServeStale)
				if awaits := a.awaitsData(target.Goal.ID); got != c.want || awaits != c.awaits {
					t.Fatalf("the directive is %q, and the agent's own: %v; want %q, %v", got, awaits, c.want, c.awaits)
				}
			}
		})
	}
}
