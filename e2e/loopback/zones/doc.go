// Package zones tests a group in three zones, with one node, one proxy and one reader in each. A writer runs
// throughout. The preferred master crashes and returns, and then a replica crashes and restarts. "make test-zones"
// prints a line for each durability level:
//
//	zones local_reads=99.92% return_s=8.5 errors=0 lost=0 durability=fast
//
// local_reads is the share of reads that a server in the reader's zone ran, according to INFO commandstats. All reads
// count, also during the failover and the switchover, except those of a zone whose only server is down: from its crash
// until it reports that it is in sync. The time that the proxy then takes to return to it counts. The proxies' metric
// must agree with the servers.
//
// return_s is the time from the end of return_after, counted from the failover, until the preferred node is master.
//
// The clients never retry. errors and lost omit only a write that was in flight when the master was killed: it may
// get INDOUBT, and a group that is not synchronous may lose it.
package zones
