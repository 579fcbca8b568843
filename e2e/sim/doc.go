// Package sim runs a fleet in one process on virtual time. It uses the real agents, coordinators
// and fences, with models of Redis and Sentinel (e2e/sim/redismodel), systemd, the Consul transport and
// the network. It injects faults generated from a seed and checks the promises after every step.
//
// A run needs a testing/synctest bubble, whose clock advances only when all goroutines are blocked.
// Each message's latency is derived, to the nanosecond, from the seed and the message, so events
// rarely coincide. This makes runs reproducible with GOMAXPROCS=1 and without the race detector.
//
// Seeds must finish deterministically. From 300 seeds, every fault, effect label and transition
// outside Unreached must occur; those in Rare from 3,000. If one is missing, up to 900 more seeds run
// until it occurs. A simulated operator follows the advice of "redfleet status".
//
// Any new query of the product shifts the timing of every seed. A schedule that must reach a situation
// therefore injects its faults at labels, fixes save times with a line such as "saves take=4s", and is
// replayed with other timings until it gets there; see reach in sim_test.go.
//
// One cluster seed in eight plays three of the events of "make bench-unattended" in random order, with no
// operator. Each event must meet its goal, and the masters must then be spread over the zones and stay
// there. Half of the other cluster seeds have zones, and half have promote_after and replace_after.
//
// Some Sentinel and synchronous seeds have a preferred master with the shortest wait, and faults during
// its return. Such a run ends only once the master is back.
//
// The overlap table interrupts running, paused and halted operations with another operation, a node
// replacement, a Consul restore or "redfleet recover". Both must complete, or one must wait or be
// refused with a reason. No acknowledged write may be lost, and no false down event may occur.
//
//	schedule.go      schedule generation and text format; see also shrink.go
//	world.go         hosts and their processes
//	process.go       one run of an agent, coordinator or fence
//	consul.go        Consul transport and its faults
//	store.go         the durable store in place of Consul, its faults and schedules
//	systemd.go       systemd model
//	packaged.go      distribution units that run a manually built group
//	adopt.go         operator: adoption
//	fence.go         operator: overriding the boot fence
//	hold.go          operator: pause, resume and abort
//	command.go       atomic writes of an operation and the spec
//	faults.go        execution of events
//	restore.go       RDB files copied into a data directory
//	resync.go        save durations, and exits during a save
//	large_dataset.go slow loads and forks, and busy masters
//	restart.go       planned restarts, and faults during the next start
//	clients.go       writing clients
//	twin.go          operator: stale Sentinel entries of a cloned node
//	unannounced.go   unannounced promotions
//	announcement.go  faults and checks during a promotion announcement
//	loss.go          faults and checks with lost_after
//	isolation.go     checks that a cut-off master pauses, and no other
//	preferred.go     schedules and checks with a preferred master
//	outage.go        schedules in which one replica is away before the others go down
//	shutdown.go      clean shutdowns with the stop hook
//	faults_disk.go   wiped and rolled-back disks
//	ledger*.go       the copies of each write, and which losses are allowed
//	loss_rates.go    the ceilings of the allowed losses
//	invariants.go    the promise checker
//	written.go       checks of Consul writes
//	turns.go         checks of concurrent operations in a group
//	adopted.go       checks of adoption
//	files.go         checks of files on nodes
//	members.go       checks of membership
//	recover.go       checks of recovered records
//	writable.go      checks of which servers accept writes
//	settled.go       checks of the final state
//	group_records.go checks of the final per-group records
//	minority.go      which sentinels still know the master
//	excused.go       losses that exempt a run from checks
//	cluster_*.go     cluster schedules, members, clients and checks
//	unattended*.go   cluster failures without an operator, and their goals
//	synchronous_*.go schedules, faults, clients and checks of synchronous groups
//	proxy*.go        two proxies in some seeds, their clients and checks
//	poller.go        relay polling on the modelled network; pipe.go connects clients
//	coverage.go      counts of faults, labels and transitions
//
// # Lost writes
//
// Many seeds end with an outage like those of "make test-newest". With all nodes running again, the
// group must serve without an operator.
//
// A server counts as holding an acknowledged write until a fault erases it: a wipe, a rollback, a
// power loss before the fsync, or an exit without persistence. A run fails if it loses a write that
//
//   - every server had, while any copy is left, unless a rollback or an exit took it from a disk;
//   - a majority of the group or shard held for a second with running agents, and still holds; or
//   - a node held that had been up and reachable for 3 s, or that requested the failover. The last
//     3 s of a failed master's own writes are exempt.
//
// The last two are excused if the promoted server had just resumed, if its own agent was stopped, or
// if no holder could report the write: its agent was stopped while its server was down, or from before
// the write until its server stopped, and the promoted server had stopped just after a sync. A group
// without persistence may give up all holders that have been unreachable for 10 s.
//
// The summary counts the other lost writes by their cause; see ledger_verdict.go. A campaign fails if
// significantly more of its seeds lose writes for one cause than loss_rates.go records.
//
// # Gaps
//
//   - Consul health checks, ACLs and leader elections, preflight, file ownership, HTTP role checks
//     and node keys are not simulated.
//   - No seed covers the replication topology, elections among nodes with data, drills, replacing a
//     node under its own name, moving an adopted instance to a new unit, or per-group spec storage.
//     Only synchronous seeds kill or freeze a proxy on its own.
//   - Synchronous seeds have one faulty disk at a time, roll a disk back by 4 s or more and never
//     together with Consul, and do not lower the level. Not all of them wait for "redfleet verify".
//   - The durable store runs only with a Sentinel group and no operations, and its saves take no
//     time.
//   - Power loss discards only unsynced Redis data. A frozen daemon stops at its next external
//     call, and its timers continue.
//   - Random schedules change settings and recreate or remove groups only if Consul loses no data.
//   - The ledger ignores the writes through proxies and to the second group, and cannot see a clone's
//     server. It classifies a loss by the first master that lacks the write, and only in runs that
//     recover. It does not check that the files of an overwritten copy are kept.
//   - Outages follow only schedules without membership changes, clones, or lost disks or Consul data.
//     A shutdown kills the agent instead of letting it exit.
//   - Concurrent masters are not checked in runs with partitions, freezes, disk faults, total power
//     loss, duplicate agents or membership changes.
//   - Recovery is not expected if disk losses leave no Sentinel majority that knows the master, or
//     a disk is lost during a node replacement. Nor is it expected without "redfleet recover" if
//     Consul loses data together with a disk or while a group forms.
//   - Cluster seeds omit the commands "recover" and "node remove", and the flags --promote and
//     --give-up. After Consul loses data, they check only the servers. A shard that loses every
//     copy is not expected to recover.
//   - Unattended seeds have no spares and no memory limits, and do not check the readiness of proxies.
//   - The overlap table omits site switches, which table tests and a test on real servers cover.
//     Operations that need adopted instances to move are checked only for their refusal. A simple
//     writer replaces restores and imports, an upgrade changes only the version that the models
//     report, and all halts except those of rollouts are injected.
package sim
