// Package newest checks, on real servers and through the binary alone, that a group continues from its newest copy.
// It plays sequences of faults on a lab of three nodes while it writes to every master and polls every server. It then
// starts all nodes and compares the master with the acknowledged writes. The tests with the build tag long need root;
// `make test-newest` runs the campaign.
//
// A step is an action followed by nodes or by seconds:
//
//	kill n1,n2    cut the power: unsynced data is lost, and the node gets a new boot ID
//	stop n1       stop the units as systemd does: the agent, `redfleet yield`, then SIGTERM
//	shutdown n1   the same, with a new boot ID
//	crash n1      kill only the node's servers
//	pause n1      freeze the node, and fill the socket buffers of its replicas
//	start n1      start or resume the node
//	copy n1       copy the node's disk, for a later rollback or revert
//	rollback n1   replace the data directory with the copy
//	revert n1     replace the data and state directories with the copy
//	wipe n1       delete the directories of the node's servers
//	enlarge       add keys and directives that make each save and load last
//	saving n1     begin to stop the units, and wait until the final save is under way
//	loading n1    wait until the started server loads that snapshot
//	rewriting n1  wait until it writes its first AOF
//	resumed n1    wait until that AOF is complete and replication has continued
//	wait 3        wait for 3 seconds
//	await 10      wait until every shard accepts writes, for at most 10 seconds
//
// The summary counts sequences:
//
//   - lost: a missing write had been on a majority of the disks for a second, or was held by a node that was up when an
//     older copy was chosen. Copies that the sequence destroyed do not count.
//   - races: the same, but the older copy had just been resumed, or the master had resumed during its failover and only
//     then accepted the writes. They must be in kept files.
//   - stuck: a shard had no writable master although all nodes were running.
//   - degraded: three minutes after the last start, a replica was still not in sync.
//   - slow: a shard accepted no write for longer than down_after, or node_timeout, plus 10 s, although it could have had
//     a master. That needs all nodes, or in a Sentinel group, a majority with a copy of the last write that was not shut
//     down before another node. The time counts from the last fault, or the end of a resumed sentinel's TILT, and
//     excludes loading. Once all nodes are back, only a write that survives ends it.
//   - minority: only absent copies or the failed master held the missing writes.
//
// A sequence fails if it is lost, stuck or degraded. A slow one fails only in `make test-newest`, which therefore needs
// an idle host.
//
// restart_cuts shows, for each phase of a restart, how many of the power cuts that were aimed at it hit it.
//
// worst_recovery_s is the longest such time without a write. with_tilt_s includes TILT and loading.
//
// As on a real ext4, a power cut can leave zeros in place of the unsynced end of a file.
// The nodes share a kernel. Peers therefore see the connections of a killed node close, and no clock restarts.
package newest
