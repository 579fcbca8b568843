// Package insync is an exhaustive model of synchronous replication with an in-sync set. internal/ha/insync implements
// the protocol, and e2e/sim runs that code.
//
// # Protocol
//
// The store has one record for a group: its master, its term, and the in-sync set, which is always a majority. Each
// version has the next number. The master keeps a barrier set, which includes the in-sync set. A proxy holds each reply
// until every server in the barrier set has the master's offset on disk.
//
//   - To shrink the set, the master changes the record, and then the barrier set.
//   - To grow it, the master changes the barrier set, waits for the replica to catch up, and then changes the record.
//   - To take over, a member of the set starts a new term in the record. A restarted master does the same.
//
// A version applies once a majority of the servers has stored it, and only then gets a successor. After a restore of the
// store, two versions can have the same number. A server stores any version with a higher number than its own, and one with
// the same number if that applies. An agent overwrites a store whose number is lower than that of its proposal.
//
// The constants of type safeguard give the other rules.
//
// # What is checked
//
// The protocol treats all writes alike, so the model follows a single one. Once a client has seen that write, it must
// stay on some disk, every later master must have it, and no read may miss it.
//
// Any step may be delayed for ever, which covers pauses, partitions and lost answers. Servers restart and lose their
// memory. In addition, one disk is wiped or rolled back, or the store returns to another version, or a wiped disk takes
// the store back with it. A rolled-back disk together with such a store can lose a write, because they are each other's only
// witnesses.
//
// Without a faulty disk, no majority ever skips a version, which is how the agents recognize outdated copies.
//
// # What is left out
//
// The number of versions and faults is bounded, and the group's members are fixed. The model has no Sentinel, and no
// snapshots of a machine's memory. It shows that a group can recover, not that it always does.
//
// With "go test -v", it prints a counterexample for each safeguard that is removed.
package insync
