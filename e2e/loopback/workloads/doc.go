// Package workloads tests what redfleet changes for an application. `make test-workloads` runs it.
//
// Commands are generated from each engine's own COMMAND DOCS, with invalid arguments and short expiries. They run alone
// and in transactions, scripts and functions, in RESP2 and RESP3, alongside a module that replicates its failures.
// Administrative commands and those that take an address are left out.
//
// Clients send them through a proxy during a rolling restart, at the levels fast and synchronous. No server may exit
// or sync in full, each command must get its own reply, and the copies must end equal. The comparison reads every key
// with ordinary commands, and shares no code with `redfleet compare`.
//
// On a cluster, the clients' slots are moved twice instead, once key by key. Some scenarios use a user that has only
// +@read +@write.
//
// bugs_test.go lists the engine bugs that redfleet cannot work around. The generator avoids them, and each has a test
// on plain servers that fails once the engine is fixed.
//
// The seeds are 1 to 3, or only 1 in CI, unless REDFLEET_TEST_SEED is set. Others may find further engine bugs. If a
// run reports a difference, repeat its seed on plain servers to see whether the engine alone causes it:
//
//	REDFLEET_TEST_SEED=7 go test -tags long -run TestPlainServersLong ./e2e/loopback/workloads
//
// A seed determines each client's commands, but not their timing.
package workloads
