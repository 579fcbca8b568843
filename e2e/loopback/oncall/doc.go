// Package oncall plants the culprits of seven incidents among innocent clients and keys, and finds each with one command:
// a slow command, a connection leak, unread replies, a flush, a hot shard, a growing key family and a deleted queue.
// "make test-oncall" prints how many of the commands named the right one:
//
//	oncall questions=7 answered=7
//
// It also checks that the time in the event of a flush restores the data, and that redfleet's own work causes no such event.
package oncall
