// Package rdb determines whether a stopped server's files hold data, and their replication ID and
// offset. Elections and the boot fence rely on it (promise data-wins), so an unreadable file always
// counts as data.
//
// For that it reads only file headers. Scan reads the keys, for restores, and Measure estimates their memory.
package rdb
