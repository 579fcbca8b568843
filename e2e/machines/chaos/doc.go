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
//
// The groups have timeouts of 3 s and a failover_timeout of 10 s. Clients write with and without
// WAIT, and through proxies. Pauses of over 30 s are normal after a sentinel freeze (TILT) or a
// Consul restore. The results include:
//
//	lost            lost writes that the durability level permits
//	lost_planned    writes lost in planned events
//	lost_waited     writes lost despite WAIT
//	dual_master_ms  longest time with two writable masters; limit 18 s (fast in a partition)
//	cut_bounded_ms  longest time that an isolated bounded or acknowledged master accepted writes;
//	                limit 4 s, or 5 s in a one-way partition
//	proxy_*         the same for proxy clients
package chaos
