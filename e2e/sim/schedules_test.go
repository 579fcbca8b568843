//go:build sim

package sim

import (
	"testing"

	"github.com/redfleet/redfleet/agent"
	"github.com/redfleet/redfleet/internal/ha/fence"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestSentinelSchedules replays combinations of faults that few seeds reach.
func TestSentinelSchedules(t *testing.T) {
	for name, c := range map[string]struct{ schedule, shows string }{
		"the new master and then the coordinator die in a switchover": {shows: string(agent.LabelDepose), schedule: `seed 201549 plain=true persist=false evidence=true
			on "switchover: tell the other sentinels of the new master" after 1: kill-redis target=n2 other= for=0s
			on "switchover: make the old master a replica of the new one" before 1: kill-self target=self other= for=0s
			on "agent: retire an instance" before 3: kill-self target=self other= for=0s
			at 1.400398392s: apply target=main other= for=0s
			at 8.082909649s: change-settings target= other= for=10s
			at 21.518267295s: node-remove-failover target=master other= for=15s`},
		"a snapshot brings back the recreation of a group that serves": {shows: "ended for group more", schedule: `on "coordinator: carry out a request" after 1: consul-rollback target=self other= for=2.746s
			at 1.259332752s: apply target=main other= for=0s
			at 7.869718307s: remake-group target= other= for=5s`},
		"the coordinator dies while the old master's agent is frozen": {shows: string(agent.LabelDepose), schedule: `seed 200761 plain=false persist=true evidence=true
			saves take=100ms
			on "switchover: have the other replicas follow the new master" before 1: kill-self target=self other= for=0s
			at 1.317546011s: apply target=main other= for=0s
			at 12s: freeze-agent target=n1 other=n2 for=11.291495223s
			at 12.5s: failover target=master other= for=15s`},
		"the write pause of a dead coordinator expires between two polls": {shows: "demoting the server on n1", schedule: `seed 711753 plain=false persist=true evidence=true
			proxies first=n2
			on "switchover: have the other replicas follow the new master" before 1: kill-self target=self other= for=0s
			at 1.244928718s: apply target=main other= for=0s
			at 12.424763275s: node-remove-failover target=master other= for=7.5s`},
		"the master crashes before its restarted replicas have synced": {shows: fence.RuleQuickRestart, schedule: `seed 200814 plain=false persist=true evidence=true
			saves take=3s
			at 882.632811ms: apply target=main other= for=0s
			at 12s: kill-and-restart-redis target=n2 other= for=20ms
			at 12.1s: kill-and-restart-redis target=n3 other= for=20ms
			at 14s: kill-and-restart-redis target=master other= for=20ms`},
		"a master promoted during bootstrap loses its disk in a power loss": {shows: "which does not respond as master", schedule: `seed 686488196 plain=true persist=true evidence=false
			saves take=4500ms
			on "agent: try a write on a replica" before 2: kill-self target=self other= for=0s
			at 690.492363ms: apply target=main other= for=0s
			at 10.629265996s: freeze-redis target=master other=n3 for=3.265s
			at 15.304010155s: lose-disk target=n2 other=n3 for=1.157s
			at 15.729895661s: power-off-all target=n2 other=n1 for=3.088s`},
		"Consul is emptied between a new agent's first read and its session": {shows: "recovered, without [n1]", schedule: `seed 686490486 plain=false persist=true evidence=false
			proxies first=n1
			on "agent: write redis.conf" before 2: consul-loss target=self other= for=0s
			on "agent: make a Consul session" before 7: consul-loss target=self other= for=0s
			at 764.761661ms: apply target=main other= for=0s
			at 10.363589105s: lose-disk target=n1 other=n2 for=9.741841606s
			at 21s: recover target= other= for=15s`},
		"the first master gets data after its replicas have started, then freezes": {shows: "lower-priority", schedule: `seed 686489972 plain=false persist=true evidence=false
			proxies first=n2
			on "agent: make the folder of an instance" after 1: consul-late target=self other= for=4.423852226s
			on "agent: make the newest data the base of the AOF" after 1: power-off target=self other= for=1.439s
			at 840.115691ms: apply target=main other= for=0s
			at 1.070588196s: restore-dump target=n1 other= for=0s
			at 4.513532251s: lose-disk target=n3 other=n1 for=5.536198799s
			at 4.841867756s: kill-agent target=n1 other=n2 for=0s
			at 14.024216162s: freeze-host target=n1 other=n3 for=3.735s`},
		"the master of a forming group is replaced in a partition": {shows: "demoting the server on n1", schedule: `seed 10069 plain=false persist=true evidence=false
			on "agent: keep what was seen of an instance" after 1: consul-loss target=self
			at 823.913855ms: apply target=main
			at 14.097120367s: isolate target=master for=2.974s
			at 19.186889017s: cut target=n1 other=n3 for=3.936s
			at 19.658856911s: read-only target=n2 for=3.145s`},
		"the node that was elected for its data fails before the first sync": {shows: "starts with 3 keys", schedule: `seed 10696 plain=true persist=true evidence=true
			faults until=30s
			on "agent: remember what an instance is" after 1: kill-self target=self
			on "agent: record the position of a copy" after 1: power-off target=self for=5.908421108s
			at 1.077129109s: restore-dump target=n1
			at 1.468174351s: apply target=main`},
		"a replica without a position record has the last write": {shows: "10.0.0.2:6379  master mode enabled", schedule: `seed 10716 plain=false persist=true evidence=false
			on "agent: keep who it is" after 3: kill-self target=self
			on "coordinator: hold the lease" after 1: power-off target=self for=6.261138685s
			on "agent: start an instance" after 3: freeze-self target=self for=21.598922313s
			at 643.307958ms: apply target=main
			at 8.521362198s: end-in-sync target=n3 for=11.839811245s
			at 15.246726732s: consul-requests-lost target=n4 other=n1 for=7.5s`},
		"an idle cache has continued without a replica that returns": {shows: "that redis-more-6380 on n3 had", schedule: `seed 10179 plain=false persist=false evidence=true
			preferred node=n1
			faults until=1m25.095034396s
			loads take=1.096416977s
			forks take=214.729071ms
			return after=5s
			socket buffer=100
			at 795.507846ms: apply target=main
			at 7.510076277s: stop-redis target=n1 for=1s
			at 15.124107496s: remake-group for=5s
			at 41.770803622s: shut-down target=first-replica for=12.033s
			at 45.038665301s: shut-down target=first-master for=11.591s
			at 47.257092909s: shut-down target=first-other for=37.836941487s`},
		"the target of a switchover restarts while Sentinel chooses": {shows: "has not noticed", schedule: `seed 10643 plain=false persist=true evidence=true
			preferred node=n3
			faults until=51s
			return after=5s
			on "switchover: ask one sentinel for a failover" before 1: kill-redis target=n3
			at 710.827267ms: apply target=main
			at 7.088506896s: kill-redis target=n3 for=1s`},
		"the only eligible replica and then the master lose power": {shows: "by the rule no-replica", schedule: `seed 113 plain=false persist=true evidence=false
			saves take=3s
			at 1s: apply target=main
			at 19s: power-off target=n2 for=9s
			at 20.5s: kill-redis target=n3
			at 22.5s: power-off target=n1 for=5.3s`},
	} {
		t.Run(name, func(t *testing.T) {
			s, err := ParseSchedule(c.schedule)
			errtest.Must(t, err)
			reach(t, s, func(r Result) bool { return traced(r, c.shows) })
		})
	}
}

// TestUncomparableCopyIsKept replays a loss that the checker allows, because the replica's agent was stopped.
func TestUncomparableCopyIsKept(t *testing.T) {
	s, err := ParseSchedule(`seed 10534 plain=true persist=true evidence=true
		on "agent: try a write on a replica" before 1: freeze-self target=self for=11.220600656s
		at 997.577244ms: apply target=main
		at 9.396731424s: end-in-sync target=n3 for=11.098676181s`)
	errtest.Must(t, err)
	reach(t, s, func(r Result) bool {
		lost := r.Coverage.Lost[withoutAgent] > 0
		if lost && !traced(r, "kept the old files of redis-main-6379 on n2") {
			t.Error("the replica's writes are lost, and its files were not kept")
		}
		return lost
	})
}
