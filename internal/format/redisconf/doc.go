// Package redisconf parses, merges and renders redis.conf and sentinel.conf without losing what the
// engine wrote (promise sentinel-state-kept).
//
// Both follow the engine's sdssplitargs: one directive per line, arguments separated by white
// space, "…" with escapes and '…' with almost none. A # starts a comment only at the start of a
// line. The package performs no I/O.
package redisconf
