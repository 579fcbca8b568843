//go:build sim

package sim

import (
	"regexp"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/clusterjobs"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestClusterSchedules replays regression schedules and checks that each still reaches its
// scenario: shows is a regular expression for its trace.
func TestClusterSchedules(t *testing.T) {
	for name, c := range map[string]struct{ schedule, shows string }{
		"both masters of a move fail over, and the scale is reversed": {shows: "has keys that clients cannot reach", schedule: `seed 520051 plain=true persist=true evidence=true
			cluster nodes=6
			on "slots.export" after 14: freeze-redis target=source other= for=3.632630803s
			on "coordinator: carry out a request" before 11: lose-disk target=source other= for=2.227s
			at 806.950454ms: apply target=main other= for=0s
			at 8.31991121s: scale-cluster target=4 other=0 for=7.5s
			at 14.236566137s: kill-and-restart-redis target=replica other=1 for=2.987s
			at 15.829163593s: power-off target=replica other=1 for=2.834s
			at 16.5s: scale-cluster target=3 other=0 for=15s`},
		"proxies wait for their first route during a Consul outage": {shows: "n1/proxy         routing updated", schedule: `seed 540251 plain=false persist=true evidence=true
			cluster nodes=3
			proxies first=n1
			on "agent: register a service" after 3: freeze-self target=self other= for=21.411759466s
			at 1.423987437s: apply target=main other= for=0s
			at 20.230557184s: consul-out-for-all target=n1 other=n2 for=14.447464064s`},
		"a master without an AOF reboots while its replica is partitioned": {shows: "was last seen with newer data", schedule: `seed 550510 plain=false persist=false evidence=true
			cluster nodes=6
			on "coordinator: carry out a request" after 8: kill-redis target=source other= for=3.792s
			at 1.301913937s: apply target=main other= for=0s
			at 9.517914609s: scale-cluster target=4 other=0 for=7.5s
			at 12.41364998s: power-off target=master other=1 for=864ms
			at 12.478853965s: isolate target=replica other=1 for=1.297s`},
		"delayed packets leave a demoted master in its successor's epoch": {shows: "the master of shard 3 is n1:6380", schedule: `seed 550941 plain=false persist=false evidence=true
			cluster nodes=3
			on "agent: write nodes.conf" before 2: kill-self target=self other= for=0s
			at 1.282248496s: apply target=main other= for=0s
			at 4.004588554s: freeze-host target=n2 other=n3 for=818.411521ms
			at 8.764815629s: freeze-coordinator target=c1 other=n2 for=11.803236644s
			at 10.484019364s: rollout target= other= for=5s
			at 11.772105361s: freeze-coordinator target=c2 other=n2 for=10.782702547s
			at 15.08764297s: scale-cluster target=4 other=20 for=7.5s
			at 18.006107236s: isolate target=master other=1 for=5.231519359s
			at 30.795233421s: isolate target=master other=1 for=13.418914252s`},
		"a replaced master deletes its keys and becomes a replica": {shows: "keys of the slots that", schedule: `seed 560075 plain=false persist=true evidence=false
			cluster nodes=3
			saves take=100ms
			on "slots.import" after 19: freeze-redis target=target other= for=12s
			on "agent: kill a replaced master that is blocked" before 1: freeze-self target=self other= for=10s
			at 765.039075ms: apply target=main other= for=0s
			at 8.3364177s: scale-cluster target=4 other=0 for=7.5s`},
		"a proxy has commands in flight when all nodes lose power": {shows: "INDOUBT", schedule: `seed 570768 plain=false persist=true evidence=true
			cluster nodes=3
			proxies first=n1
			on "cluster.fail-over" after 1: freeze-self target=self other= for=17.641s
			at 1.189195281s: apply target=main other= for=0s
			at 6.065621559s: kill-redis target=master other=2 for=7.153s
			at 25.48005427s: power-off-all target=n3 other=n1 for=13.436271691s`},
		"a master's disk fails during its first AOF rewrite": {shows: "still reports an AOF write error", schedule: `seed 570832 plain=false persist=true evidence=false
			cluster nodes=3
			at 512.774092ms: apply target=main other= for=0s
			at 1.788917285s: freeze-host target=n2 other=n3 for=9.01390799s
			at 16.357248711s: power-off target=master other=1 for=4.205s
			at 28.208006849s: read-only target=master other=1 for=3.23s`},
		"a move's first target loses its disk while the source is partitioned": {shows: "from an interrupted slot move", schedule: `seed 570958 plain=false persist=true evidence=true
			cluster nodes=6
			on "slots.send-keys" after 1: freeze-self target=self other= for=15.968s
			at 1.136154634s: apply target=main other= for=0s
			at 10.689703224s: scale-cluster target=4 other=0 for=7.5s
			at 17.137274659s: lose-disk target=replica other=1 for=12.554019976s
			at 25.855823198s: isolate target=master other=1 for=7.127273579s`},
		"a replica takes over with the votes of its last election": {shows: "in epoch 5.*takes over from 10.0.0.2:6379 in epoch 4.*n2/agent +start-redis: the master of shard 2 is n3:6380", schedule: `seed 600106 plain=true persist=true evidence=true
			cluster nodes=3
			at 1.2s: apply target=main other= for=0s
			at 10s: kill-redis target=master other=2 for=1s
			at 12.2s: power-off target=master other=2 for=9s`},
		"a failover while it forms leaves masters together": {shows: string(clusterjobs.LabelFailover), schedule: `seed 3 plain=true persist=true evidence=true
			cluster nodes=3
			on "agent: write redis.conf" after 3: freeze-self target=self other= for=9.325821486s
			at 1.224914807s: apply target=main other= for=0s`},
		"a master exits with incomplete files, alongside the previous master": {shows: "but the copy on n1 is newer", schedule: `seed 100 plain=true persist=true evidence=true
			cluster nodes=3
			saves take=4s
			at 1.427568152s: apply target=main other= for=0s
			at 7.5s: kill-redis target=master other=1 for=3.963s
			at 8.5s: lose-nodes-conf target=replica other=1 for=3.505s
			at 9s: kill-redis target=master other=1 for=3.296s`},
		"so, while the one before it restarts": {shows: "was last seen with newer data", schedule: `seed 110 plain=true persist=true evidence=true
			cluster nodes=3
			saves take=4s
			at 1.427568152s: apply target=main other= for=0s
			at 7.5s: kill-redis target=master other=1 for=3.963s
			at 8.7s: power-off target=replica other=1 for=4s
			at 9s: kill-redis target=master other=1 for=3.296s`},
		"a source without files ends while keys have moved": {shows: "failover TAKEOVER", schedule: `seed 246 plain=true persist=false evidence=false
			cluster nodes=3
			on "slots.send-keys" after 17: stop-redis target=source other= for=1.199s
			at 1.116642008s: apply target=main other= for=0s
			at 12.126721892s: scale-cluster target=4 other=0 for=7.5s`},
		"the target's replica takes over without the last slots": {shows: "has a second master", schedule: `seed 100448 plain=false persist=false evidence=true
			cluster nodes=6
			on "slots.send-keys" after 15: isolate target=target other= for=10.954510543s
			at 634.056159ms: apply target=main other= for=0s
			at 10.08017147s: scale-cluster target=4 other=20 for=7.5s`},
		"a delayed packet hides the master's slots from its replica": {shows: "the master of shard 1 is n1:6379", schedule: `seed 100269 plain=true persist=true evidence=true
			cluster nodes=6
			at 1.284116396s: apply target=main other= for=0s
			at 1.440094031s: lose-disk target=master other=2 for=2.328s
			at 7.417578168s: isolate target=master other=1 for=10.683822477s
			at 22.061786296s: kill-redis target=master other=1 for=5.209s`},
		"a delayed packet of the old source claims migrated slots": {shows: "10.0.0.2:6380  takes over", schedule: `seed 200123 plain=false persist=false evidence=false
			cluster nodes=3
			on "slots.export" after 2: isolate target=source other= for=5.392682726s
			at 1.130672633s: apply target=main other= for=0s
			at 13.262226559s: consul-refused target=n1 other=n2 for=5.062213288s
			at 13.458220842s: scale-cluster target=4 other=20 for=15s`},
		"a master loses its disk while the cluster forms": {shows: "which may still have it", schedule: `seed 300215 plain=false persist=true evidence=true
			cluster nodes=3
			on "agent: keep an instance of a cluster in its seat" after 2: kill-self target=self other= for=0s
			on "agent: have a replica take over from a master that is down" before 2: consul-rollback target=self other= for=2.458073599s
			at 699.010745ms: apply target=main other= for=0s
			at 1.428724223s: cut-one-way target=n2 other=n1 for=2.060994815s
			at 2.014348968s: kill-coordinator target=c1 other=n2 for=3.396393158s
			at 4.220050627s: lose-disk target=replica other=3 for=3.529400482s
			at 4.623005538s: lose-data target=master other=1 for=10.406061952s
			at 8.588656294s: lose-disk target=master other=1 for=1.448184596s
			at 9.425154465s: freeze-redis target=master other=1 for=5.454082079s`},
		"a frozen target returns after its replica has taken over": {shows: "open only on n4:6380", schedule: `seed 410661 plain=false persist=true evidence=false
			cluster nodes=6
			on "agent: keep who it is" after 1: consul-late target=self other= for=4.106699533s
			on "recover: write spec and control" before 1: consul-answers-lost target=self other= for=6.554824898s
			on "agent: have a replica take over from a master that is down" before 2: kill-self target=self other= for=0s
			on "slots.take" before 12: freeze-redis target=target other= for=11.291898728s
			on "agent: kill a replaced master that is blocked" before 1: freeze-self target=self other= for=10s
			at 1.490180958s: apply target=main other= for=0s
			at 10.39453902s: lose-nodes-conf target=master other=1 for=0s
			at 14.22184141s: scale-cluster target=4 other=0 for=15s
			at 16.484030365s: kill-and-restart-redis target=master other=1 for=50ms`},
		"a master crashes before its AOF is complete, while the cluster forms": {shows: "but the copy on n1 is newer", schedule: `seed 700357 plain=false persist=true evidence=false
			cluster nodes=3
			saves take=5s
			at 981.781146ms: apply target=main other= for=0s
			at 1.235995322s: power-off target=replica other=1 for=10.697112855s
			at 15.872404384s: kill-and-restart-redis target=replica other=1 for=2ms
			at 24.240590633s: kill-redis target=master other=1 for=1.132s
			at 24.416593041s: lose-nodes-conf target=master other=1 for=3.935s`},
		"a master returns from a power loss while its replica is frozen": {shows: "takes over from 10.0.0.1:6379", schedule: `seed 700894 plain=false persist=true evidence=true
			cluster nodes=6
			at 730.198864ms: apply target=main other= for=0s
			at 12.509779466s: power-off target=master other=1 for=3.301s
			at 13.441770807s: freeze-redis target=replica other=1 for=3.803s`},
		"a scale takes over from one that was cut with open slots": {shows: "repair of cluster main", schedule: `seed 12 plain=false persist=true evidence=false
			cluster nodes=3
			on "slots.export" after 2: kill-self target=self other= for=0s
			at 1.3s: apply target=main other= for=0s
			at 8s: scale-cluster target=4 other=0 for=15s
			at 14s: scale-cluster target=3 other=0 for=15s`},
		"a master takes over with old votes, and its restarted replica is elected": {shows: "takes over from 10.0.0.3:6380 in epoch 6", schedule: `seed 600106 plain=true persist=true evidence=true
			cluster nodes=3
			at 1.2s: apply target=main other= for=0s
			at 10s: kill-redis target=master other=2 for=1s
			at 12.2s: power-off target=master other=2 for=8s`},
	} {
		t.Run(name, func(t *testing.T) {
			s, err := ParseSchedule(c.schedule)
			errtest.Must(t, err)
			shows := regexp.MustCompile(c.shows)
			reach(t, s, func(r Result) bool {
				return r.Coverage.Rules[wholeAtLast] > 0 && shows.MatchString(strings.Join(r.Trace, " "))
			})
		})
	}
}
