// Package linearizable injects faults into a synchronous group on three machines, while clients use registers,
// counters, hashes, queues and pub/sub through two proxies. The history of each key must be linearizable, and no
// acknowledged write may be missing at the end. After each fault, the group and Consul must recover without help.
//
// The basic faults are crashes, power cuts, freezes and partitions, and CI runs eight. Others keep an agent down,
// wipe a disk together with Consul's directory, or strike during an upgrade or a membership change. Each fleet takes
// about 25 faults, with its own engine and directives. Every other fleet sets lost_after; the rest wait 30 s for a
// frozen master.
//
// The kinds restart-cut-PHASE-NODES cut the power during a replica's planned restart. The line restart_cuts shows how
// many of them hit their phase.
//
// `make test-linearizable` runs all kinds, with these variables:
//
//	FAULTS            the number of faults
//	SEED              selects the faults, their targets, the engines and the directives; random by default
//	KINDS             a regular expression that selects kinds of faults by name
//	PARALLEL          the number of fleets that run at a time
//	REDFLEET_DEB      the package to test; built from the work tree by default
//	REDFLEET_OLD_DEB  the package to upgrade from; built from the previous release by default
//
// A fleet stops at its first failure, and leaves its journals and the failed histories in dist/linearizable.
package linearizable
