// Package redismodel simulates Redis 7.0, including Cluster and Sentinel, in virtual time. It
// models only the behavior that redfleet's promises depend on. Conformance tests run the same
// scripts on the models and on real Redis.
//
// A World is a simulated network of hosts and processes. Its behavior depends only on the seed, the
// order of calls and the clock of package time, which is virtual in a testing/synctest bubble.
//
//	w := redismodel.New(redismodel.Options{Seed: 1})
//	go w.Run(ctx)                                   // in the bubble
//	p, err := w.Start(redismodel.Program{Conf: "/…/redis.conf"})
//	s, err := w.Start(redismodel.Program{Conf: "/…/sentinel.conf", Sentinel: true})
//	conn, err := w.DialContext(ctx, "10.0.0.9", "tcp", "10.0.0.1:6379") // for go-redis
//	p.Signal(syscall.SIGKILL)
//
// An instance reads and rewrites its configuration file as Redis does, and stores its data in files
// that internal/format/rdb can read. Tests can inject signals, power loss (World.PowerOff), freezes
// (SIGSTOP, World.Freeze), partitions (World.Cut), latency (Options.Delay), full socket buffers
// (Options.SocketBuffer), read-only disks (World.ReadOnly), replicas that fail commands
// (Process.Reject) and full syncs (Process.Overflow).
//
// Instances are state machines without goroutines that handle messages and timers in one global
// order. Links behave like TCP: they preserve order, retransmit after a partition, close when the
// peer process exits, and go silent when the peer host is off.
//
// # Gaps
//
// The models follow Redis 7.0.15, with strings in database 0, RESP2, ACL users and TLS. They omit:
//
//   - Commands: expiry, eviction, scripts, functions, modules, keyspace events, blocking commands
//     except WAIT.
//   - Resources: memory, CPU, client limits and timeouts; forks, loads, saves and syncs take a
//     configured time.
//   - Replication: repl-diskless-load, FAILOVER, backlog TTL, the effect of CLIENT PAUSE WRITE on
//     the stream from a master.
//   - Persistence: checksums, compression, automatic rewrites, orphaned children and their
//     temporary files, torn pages, and full, slow or corrupt disks.
//   - Sentinel: scripts, host names, shared links, the exact file layout, CONFIG, DEBUG,
//     SIMULATE-FAILURE, INFO-CACHE.
//   - Cluster: host names, Pub/Sub over the bus, atomic slot migration, a nodes.conf reverted by
//     power loss.
//   - Network: Unix sockets, bandwidth, keepalives except after power loss; packet loss appears as
//     delay.
package redismodel
