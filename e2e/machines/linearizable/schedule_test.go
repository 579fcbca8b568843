//go:build e2e

package linearizable

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// faultsPerFleet limits the life of a fleet, because each has one setup and can be upgraded only once.
const faultsPerFleet = 25

// The engines are those of .ci/engines. Redis 8 replicates HINCRBYFLOAT as a command that Redis 7 does not know.
const oldRedis, newRedis, valkey, systemRedis = "redis-7.4.7", "redis-8.8.0", "valkey-9.1.0", ""

// shortLostAfter is the lost_after of every other fleet. It also applies to a frozen master.
const shortLostAfter = "1s"

// scheduled is a fault of the schedule. Its number and the seed select its targets.
type scheduled struct {
	kind
	number uint64
}

// plan is the life of one fleet.
type plan struct {
	setup
	schedule []scheduled
}

func selectKinds(t *testing.T, all []kind, pattern string) (selected []kind) {
	wanted, err := regexp.Compile(pattern)
	errtest.Must(t, err)
	var names []string
	for _, k := range all {
		if names = append(names, k.name); wanted.MatchString(k.name) {
			selected = append(selected, k)
		}
	}
	if len(selected) == 0 {
		t.Fatalf("KINDS matches none of %s", strings.Join(names, ", "))
	}
	return selected
}

// drawSchedule returns shuffled rounds of the kinds.
func drawSchedule(random *rand.Rand, kinds []kind, faults int) (schedule []scheduled) {
	var round []kind
	for _, k := range kinds {
		round = append(round, slices.Repeat([]kind{k}, k.weight)...)
	}
	for i := range faults {
		if i%len(round) == 0 {
			random.Shuffle(len(round), reflect.Swapper(round))
		}
		schedule = append(schedule, scheduled{round[i%len(round)], uint64(i + 1)})
	}
	return schedule
}

// planFleets gives each fault to the fleet with the fewest that can take it, and adds a fleet if none can.
func planFleets(random *rand.Rand, schedule []scheduled, parallel int) (plans []plan) {
	engines := []string{oldRedis, valkey, oldRedis, systemRedis, oldRedis, valkey, oldRedis, newRedis}
	first, firstExplicit := random.IntN(len(engines)), random.IntN(2)
	addFleet := func() {
		with := drawSetup(random, engines[(first+len(plans))%len(engines)])
		if (firstExplicit+len(plans))%2 == 0 {
			with.lostAfter = shortLostAfter
		}
		plans = append(plans, plan{setup: with})
	}
	for len(plans) < parallel || len(plans)*faultsPerFleet < len(schedule) {
		addFleet()
	}
	assign := func(next scheduled) bool {
		for i := range plans {
			if plans[i].prepare(next.name) {
				plans[i].schedule = append(plans[i].schedule, next)
				return true
			}
		}
		return false
	}
	for _, next := range schedule {
		slices.SortStableFunc(plans, func(a, b plan) int { return len(a.schedule) - len(b.schedule) })
		used := len(plans)
		for !assign(next) {
			addFleet()
		}
		if len(plans) > used {
			plans = slices.Delete(plans, used, len(plans)-1) // those with the wrong setup
		}
	}
	return slices.DeleteFunc(plans, func(p plan) bool { return len(p.schedule) == 0 })
}

// drawSetup chooses directives that change how servers replicate or store data. Some are unsafe unless redfleet
// overrides them.
func drawSetup(random *rand.Rand, engine string) setup {
	directives := []string{
		"aof-use-rdb-preamble no", "aof-timestamp-enabled yes", "auto-aof-rewrite-min-size 64kb", "key-load-delay " + loadDelay,
		"rdb-key-save-delay " + saveDelay, "repl-backlog-size 64kb", "repl-diskless-sync no",
		"replica-ignore-maxmemory no", "replica-lazy-flush yes",
	}
	if engine == valkey {
		directives = append(directives, "dual-channel-replication-enabled yes")
	}
	s := setup{durability: fleet.Synchronous, engine: engine, config: map[string]string{}}
	for _, directive := range directives {
		if name, value, _ := strings.Cut(directive, " "); random.IntN(3) == 0 {
			s.config[name] = value
		}
	}
	return s
}

// prepare adds what a kind of fault needs to the setup, or reports that it cannot run on this fleet.
func (s *setup) prepare(kind string) bool {
	if strings.HasPrefix(kind, restartCut) {
		delete(s.config, "repl-backlog-size") // it must cover the restart
	}
	switch kind {
	case stallMaster, stallAndLoseMaster:
		return s.lostAfter == ""
	case upgradeEngine, upgradeWithoutMaster:
		if s.engine != oldRedis || s.nextEngine != "" {
			return false
		}
		s.nextEngine = newRedis
		delete(s.config, "repl-backlog-size") // an old replica must be able to continue from a new master
	case upgradePackage:
		if s.oldPackage {
			return false
		}
		s.oldPackage = true
	case dualChannelSync:
		if s.engine != valkey {
			return false
		}
		s.config["dual-channel-replication-enabled"], s.config["rdb-key-save-delay"] = "yes", saveDelay
		for _, name := range []string{"aof-use-rdb-preamble", "auto-aof-rewrite-min-size"} {
			delete(s.config, name) // each makes a replica rewrite its AOF, which would fill a hole in it
		}
	case fullReplicas:
		s.config["maxmemory"], s.config["replica-ignore-maxmemory"] = fmt.Sprint(maxMemory), "no"
	case replaceMember:
		s.spare = true
	}
	return true
}

// inRunOrder puts the package's upgrade first, so that the other faults test the new one. Switchovers follow, because
// they need a coordinator, which can take 30 s after a power cut.
func inRunOrder(schedule []scheduled) []scheduled {
	rank := map[string]int{upgradePackage: -2, "switchover": -1, "restart-master": -1}
	return slices.SortedStableFunc(slices.Values(schedule), func(a, b scheduled) int { return rank[a.name] - rank[b.name] })
}
