// Package resp reads and writes RESP2 and RESP3. It opens no connections or files.
//
// Ordinary requests to a server use go-redis. This package has three readers for what that cannot do:
//
//   - Commands splits a client's input for the proxy, in place and without blocking. It enforces the limits of Redis,
//     returns its errors, and accepts inline commands.
//   - Replies splits a server's output in the same way, without decoding it. The proxy uses it, and so do the
//     subscriptions and the key tracking in package redis, which go-redis would reconnect unnoticed.
//   - Stream copies the commands of an AOF or a replication link, and counts their offsets. Unlike Commands, it does not
//     need a command to fit in memory. Backups and restores use it.
//
// The only other reader is bulkConn in package keycopy. It decodes the replies for millions of keys without an
// allocation for each, and hashes large values as they arrive.
//
// Some callers only look at lines, because their input is not a sequence of complete messages: the output of MONITOR,
// which may be cut short, a master's replies before its snapshot, and the end of an AOF in package rdb.
package resp
