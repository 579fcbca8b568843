//go:build e2e

package deploy

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestAdoptFromOneDirectory moves three groups out of /var/lib/redis in turn. The first has no AOF, but the appendfilename
// of the last, and the second shares the AOF directory with the last.
func TestAdoptFromOneDirectory(t *testing.T) {
	s := newSite(t, 3, machinetest.Options{})
	groups := []struct{ name, conf string }{{"plain", ""}, {"named", "appendonly yes\nappendfilename named.aof"}, {"usual", "appendonly yes"}}
	for i, n := range s.hosts {
		s.on(n, installDebianRedis+"systemctl disable --quiet --now redis-server redis-sentinel; rm -f /var/lib/redis/dump.rdb")
		for k, g := range groups {
			conf := g.conf
			if i > 0 {
				conf += fmt.Sprintf("\nreplicaof %s %d", s.hosts[0].Address, 6380+k)
			}
			s.on(n, fmt.Sprintf(`cd /etc/redis
printf 'bind %[1]s\nport %[4]d\ndir /var/lib/redis\ndbfilename %[6]s.rdb\nrequirepass %[3]s\nmasterauth %[3]s\n%[7]s\n' >redis-%[6]s.conf
printf 'bind %[1]s\nport %[5]d\nrequirepass %[3]s\nsentinel monitor %[6]s %[2]s %[4]d 2\nsentinel auth-pass %[6]s %[3]s\n' >sentinel-%[6]s.conf
chown redis:redis ./*; systemctl enable --quiet --now redis-server@%[6]s redis-sentinel@%[6]s`,
				n.Address, s.hosts[0].Address, adoptedPassword, 6380+k, 26380+k, g.name, conf))
		}
	}
	for k, g := range groups {
		errtest.Must(t, s.Connect(t, s.hosts[0], 6380+k, adoptedPassword).Set(s.ctx, g.name, 1, 0).Err())
	}
	s.initFleet(s.hosts, ownConsul+" --no-group --tls=false")
	s.deploy("")
	s.must("(umask 077; echo " + adoptedPassword + " >redis.password)")
	waittest.For(t, 2*time.Minute, "the groups can be adopted", func() bool {
		r := s.try(". shop/env; redfleet adopt --all --dry-run")
		return r.Code == 0 && strings.Count(r.Stdout, "[[group]]") == len(groups)
	})
	s.must(". shop/env; redfleet adopt --all --password-file redis.password --yes --wait")
	for k, left := range []string{"appendonly.aof.manifest named.aof.manifest", "appendonly.aof.manifest", ""} {
		s.must(". shop/env; redfleet restart " + groups[k].name + " --soak 0s --yes --wait")
		for _, n := range s.hosts {
			got := s.on(n, `find /var/lib/redis -name '*.manifest' -printf '%f\n' | sort | paste -sd ' '`)
			keys, err := s.Connect(t, n, 6380+k, adoptedPassword).Keys(s.ctx, "*").Result()
			if strings.TrimSpace(got) != left || err != nil || fmt.Sprint(keys) != "["+groups[k].name+"]" {
				t.Errorf("after moving %s on %s: keys %v, %v; the old directory has %q, want %q", groups[k].name, n.Name, keys, err, got, left)
			}
		}
	}
}
