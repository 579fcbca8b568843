//go:build e2e

package deploy

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machine"
	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

const grownGroup = `
[[group]]
name = "grown"
topology = "cluster"
nodes = ["n1", "n2", "n3"]
shards = 3
replicas = 1
port = 6400
password = { file = "/root/cache.password" }
`

// TestGrow, which `make test-grow` runs, takes a tutorial's Sentinel deployment to a cluster with the commands of the
// migration guide. It then reopens the old group and repeats the cutover, killing the command at each step.
func TestGrow(t *testing.T) {
	s := newSite(t, 3, machinetest.Options{})
	s.startSentinelGroup()
	s.initFleet(s.hosts, ownConsul+" --no-group --tls=false")
	s.deploy("")
	s.must("(umask 077; echo " + adoptedPassword + " >cache.password)")
	s.eventually(". shop/env; redfleet adopt --all --dry-run")
	s.must(". shop/env; redfleet adopt --all --password-file cache.password --yes --wait")
	s.must(". shop/env; redfleet restart cache --yes --wait")
	s.must("redfleet pull shop; cat >>shop/fleet.toml <<'END'" + grownGroup + "END")
	s.deploy("")
	cutOver := fmt.Sprintf("redfleet import grown --from redis://%s:26379/cache --password-file cache.password --cut-over --move-proxies --yes",
		s.hosts[0].Address)

	writers := s.whileWriting("grow", func() {
		r := s.try(". shop/env; " + cutOver)
		if t.Logf("%s\n%s%s", cutOver, r.Stderr, r.Stdout); r.Code != 0 {
			t.Fatalf("exit status %d", r.Code)
		}
	})
	s.checkGrown(writers)

	for _, step := range []string{"copying", "replicas-closed", "master-closed", "proxy-switched"} {
		s.must(". shop/env; redfleet group reopen cache --yes")
		waittest.For(t, time.Minute, "the old group serves its address", func() bool {
			return !s.servesCluster(s.hosts[0]) && s.Connect(t, s.hosts[0], proxyPort, adoptedPassword).Set(s.ctx, "probe", 1, 0).Err() == nil
		})
		again, killed := cutOver+" --overwrite grown", false
		writers := s.whileWriting(step, func() {
			killed = s.interrupt(again, step)
			if r := s.try(". shop/env; " + again); !s.servesCluster(s.hosts[0]) { // it has undone the cutover
				t.Logf("after the interruption:\n%s%s", r.Stderr, r.Stdout)
				s.must(". shop/env; " + again)
			}
		})
		lost, duplicated := s.audit(writers)
		fmt.Printf("grow interrupted=%s killed=%t lost=%d duplicated=%d\n", step, killed, lost, duplicated)
		if lost+duplicated > 0 || !s.servesCluster(s.hosts[0]) {
			t.Errorf("interrupted at %s: %d lost, %d duplicated", step, lost, duplicated)
		}
	}
}

func (s *site) servesCluster(proxy *machine.Node) bool {
	return strings.Contains(s.Connect(s.t, proxy, proxyPort, adoptedPassword).ClusterInfo(s.ctx).Val(), "cluster_state:ok")
}

// checkGrown prints and checks what the clients saw of an uninterrupted cutover.
func (s *site) checkGrown(writers []writer) {
	reconnects, pause, backoff, rate := 0, time.Duration(0), time.Duration(0), 0.0
	for _, w := range writers {
		backoff = max(backoff, w.Backoff)
		reconnects, pause, rate = reconnects+w.Connections-1, max(pause, w.Pause), rate+float64(w.Sent)/w.Seconds
		if w.Connections != 2 || len(w.Failed) > 0 {
			s.t.Errorf("%s connected %d times, and saw the errors %v", w.Name, w.Connections, w.Failed)
		}
	}
	lost, duplicated := s.audit(writers)
	fmt.Printf("grow lost=%d duplicated=%d reconnects=%d pause_ms=%d redis_py_backoff_ms=%d connections=%d writes_per_s=%.0f\n",
		lost, duplicated, reconnects, pause.Milliseconds(), backoff.Milliseconds(), len(writers), rate)
	if lost+duplicated > 0 || pause >= time.Second || rate < 0.95*(goWriters+pythonWriters)*writesPerSecond {
		s.t.Error("want no lost or duplicated write, and a pause of under 1,000 ms at 5,000 writes a second")
	}
	for _, n := range s.hosts {
		if !s.servesCluster(n) {
			s.t.Errorf("the proxy on %s does not serve the cluster at the old port", n.Name)
		}
	}
}

// interrupt runs a command, and kills it as soon as the servers show a step. It returns false if the command ended first.
func (s *site) interrupt(command, step string) (killed bool) {
	master := s.hosts[0]
	for _, n := range s.hosts {
		if strings.Contains(s.Connect(s.t, n, 6379, adoptedPassword).Info(s.ctx, "replication").Val(), "role:master") {
			master = n
		}
	}
	const closed = `6379 'CONFIG GET min-replicas-to-write' | grep -aqE '^[1-9][0-9]+'`
	condition := map[string]string{
		"copying":         fmt.Sprint(master.Address, ` 6379 'INFO clients' | grep -aq 'tracking_clients:[1-9]'`),
		"replicas-closed": fmt.Sprint(without(s.hosts, master)[0].Address, " ", closed),
		"master-closed":   fmt.Sprint(master.Address, " ", closed),
		"proxy-switched":  fmt.Sprint(master.Address, " ", proxyPort, ` 'CLUSTER INFO' | grep -aq cluster_state`),
	}[step]
	r := s.try(fmt.Sprintf(`. shop/env
query() { exec 3<>/dev/tcp/$1/$2; printf 'AUTH %s\r\n%%s\r\nQUIT\r\n' "$3" >&3; cat <&3; }
%s &
until query %s; do kill -0 $! || break; sleep 0.005; done
kill -9 $! || true
wait $!`, adoptedPassword, command, condition))
	if killed = r.Code == 128+9; !killed && r.Code != 0 {
		s.t.Fatalf("exit status %d before the step %s:\n%s%s", r.Code, step, r.Stderr, r.Stdout)
	}
	return killed
}
