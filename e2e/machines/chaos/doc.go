// Package chaos injects a sequence of faults into a fleet while clients write and read, and
// validates what they observed with package history.
//
// Three nodes run Consul, redfleet and one group per durability level. The schedule is derived from
// a seed:
//
//	SEED=7 FAULTS=60 make chaos
//
// A run writes a table, a JSON history and an SVG timeline to dist/. With TOPOLOGY=cluster, the
// nodes run one Redis Cluster with two instances each, and each shard is validated as a group.
// LOST_AFTER=600ms sets lost_after in the Sentinel groups.
package chaos
