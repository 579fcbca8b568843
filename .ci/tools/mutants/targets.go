package main

import (
	"fmt"
	"slices"
	"strings"
)

// target is a package whose guards are mutated.
type target struct {
	// dir is the package directory. If files is empty, all its files are mutated.
	dir   string
	files []string
	// depths are the tests to try, the quickest first.
	depths []depth
}

// decidesMaster reports whether the package elects, promotes, fences, routes to or confirms a master.
func (t *target) decidesMaster() bool {
	deciding := []string{"agent/converge", "agent/evidence", "agent/synchronous", "agent/positions",
		"coordinator/elect", "coordinator/plan", "coordinator/operation/failover",
		"coordinator/operation/shardfailover", "internal/dcs/consul", "internal/fleet", "proxy/routing", "proxy/relay"}
	return slices.Contains(deciding, t.dir) || strings.HasPrefix(t.dir, "internal/ha/")
}

// depth is a set of tests at one level.
type depth struct {
	// name is "unit", "near" or "sim".
	name string
	dir  string
	// run is the -test.run pattern, and args are additional flags.
	run  string
	args []string
}

// key identifies the tests, so that they are built and timed only once.
func (d depth) key() string { return d.dir + " " + d.run }

func unit(dir string) depth { return depth{name: "unit", dir: dir} }

// simulated returns the depth that runs one fleet per seed in virtual time. It is the slowest, so
// it runs only on surviving mutants, or with -depth sim.
func simulated() depth {
	return depth{name: "sim", dir: "e2e/sim", run: "^TestSeeds$", args: []string{"-sim.no-shrink"}}
}

// targets returns the packages that make decisions, fence or handle secrets.
func targets() []target {
	deciding := []string{
		"coordinator/elect", "coordinator/assess", "coordinator/plan",
		"coordinator/adopt", "coordinator/rebuild",
		"coordinator/operation", "coordinator/operation/adoption", "coordinator/operation/failover", "coordinator/operation/removal", "coordinator/operation/replace", "coordinator/operation/rollout", "coordinator/operation/settings",
		"coordinator/operation/drain", "coordinator/operation/rotation", "coordinator/operation/scaling",
		"agent/converge", "agent/evidence",
		"internal/drill", "internal/ha/switchover",
	}
	// The simulation does not reach these packages, or reaches only their messages.
	unsimulated := []string{"coordinator/assess", "coordinator/adopt", "coordinator/rebuild", "coordinator/operation", "coordinator/operation/adoption", "coordinator/operation/failover", "coordinator/operation/removal",
		"coordinator/operation/replace", "coordinator/operation/rollout", "coordinator/operation/settings", "coordinator/operation/drain", "coordinator/operation/rotation",
		"coordinator/operation/scaling",
		"internal/drill", "internal/ha/switchover"}
	var out []target
	for _, dir := range deciding {
		depths := []depth{unit(dir)}
		if dir == "internal/ha/switchover" { // the operation tests the checks of its target
			depths = append(depths, depth{name: "near", dir: "coordinator/operation/failover"})
		}
		if !slices.Contains(unsimulated, dir) {
			depths = append(depths, simulated())
		}
		out = append(out, target{dir: dir, depths: depths})
	}
	// Shared topology code is tested through the topologies, and their checks through the callers.
	rules := []depth{unit("internal/ha/topology/sentinel"), unit("internal/ha/topology/replication"), simulated()}
	goals := []depth{unit("coordinator/plan"), unit("coordinator/elect"), unit("coordinator/assess"), simulated()}
	checks := []depth{unit("coordinator/assess")}
	lease := []depth{{name: "unit", dir: "internal/dcs/consul", run: "^Test(Lease|Guard|Campaign)"}, {name: "near", dir: "internal/dcs/devconsul"}, simulated()}
	writes := []depth{
		{name: "unit", dir: "coordinator", run: "^Test(Writes|Store|AStalePlan)"},
		{name: "near", dir: "coordinator", run: "^Test(LargePlans|LostAnswers|APassword)"},
	}
	barrier := []depth{{name: "unit", dir: "proxy/relay", run: "^TestStep"}}
	return append(out,
		target{dir: "agent/synchronous", depths: []depth{unit("agent/synchronous")}},
		target{dir: "agent/positions", depths: []depth{unit("agent/positions")}},
		target{dir: "internal/ha/insync", depths: []depth{unit("internal/ha/insync"), simulated()}},
		target{dir: "proxy/relay", files: []string{"barrier.go", "held.go"}, depths: barrier},
		target{dir: "internal/ha/newest", depths: []depth{unit("internal/ha/newest"), unit("internal/ha/fence"), simulated()}},
		target{dir: "internal/ha/fence", depths: append([]depth{unit("internal/ha/fence")}, rules...)},
		target{dir: "internal/ha/topology/cluster", files: []string{"fence.go", "known.go", "place.go", "corrections.go"}, depths: []depth{unit("internal/ha/topology/cluster")}},
		target{dir: "internal/ha/roles", depths: []depth{unit("internal/ha/roles")}},
		target{dir: "proxy/routing", depths: []depth{unit("proxy/routing")}},
		target{dir: "internal/fleet", files: []string{"majority.go"}, depths: []depth{unit("internal/fleet")}},
		target{dir: "internal/format/nodesconf", depths: []depth{unit("internal/format/nodesconf")}},
		target{dir: "internal/ha/topology/cluster", files: []string{"spread.go", "assignment.go"},
			depths: []depth{unit("internal/ha/topology/cluster"), unit("coordinator/operation/shardfailover")}},
		target{dir: "coordinator/operation/shardfailover", depths: []depth{unit("coordinator/operation/shardfailover")}},
		target{dir: "coordinator/operation/repair", depths: []depth{unit("coordinator/operation/repair")}},
		target{dir: "coordinator/operation/tls", depths: []depth{unit("coordinator/operation/tls")}},
		target{dir: "coordinator/slotmove", depths: []depth{unit("coordinator/slotmove")}},
		target{dir: "internal/ha/topology/sentinel", files: []string{"fence.go", "first.go", "promoted.go", "crash.go"}, depths: rules},
		target{dir: "internal/ha/topology/sentinel", files: []string{"sentinel.go"}, depths: append([]depth{unit("internal/ha/topology/sentinel")}, goals...)},
		target{dir: "internal/ha/topology/sentinel", files: []string{"checks.go"}, depths: checks},
		target{dir: "internal/ha/topology/replication", depths: append([]depth{unit("internal/ha/topology/replication")}, goals...)},
		target{dir: "internal/ha/health", depths: append([]depth{unit("internal/ha/health")}, checks...)},
		target{dir: "internal/ha/topology/cluster", files: []string{"cluster.go", "checks.go", "state.go"}, depths: []depth{unit("coordinator/assess"), unit("coordinator/plan")}},
		target{dir: "agent/state", files: []string{"accept.go", "secret.go", "instance.go"}, depths: []depth{unit("agent/state")}},
		target{dir: "internal/security/secret", depths: []depth{unit("internal/security/secret")}},
		target{dir: "internal/dcs/consul", files: []string{"lease.go", "held.go", "campaign.go"}, depths: lease},
		target{dir: "coordinator", files: []string{"write.go"}, depths: writes},
		// The store also rereads after a failed write, which the rest of the package's tests cover.
		target{dir: "coordinator", files: []string{"store.go"}, depths: append(slices.Clone(writes), depth{name: "near", dir: "coordinator"})},
	)
}

// atDepth restricts each target to the named depth, unless name is empty. The mutants of a target
// without that depth are skipped.
func atDepth(all []target, name string) ([]target, error) {
	if name == "" {
		return all, nil
	}
	left := 0
	for i := range all {
		all[i].depths = slices.DeleteFunc(all[i].depths, func(d depth) bool { return d.name != name })
		left += len(all[i].depths)
	}
	if left == 0 {
		return nil, fmt.Errorf("no tests have depth %q; use unit, near or sim", name)
	}
	return all, nil
}
