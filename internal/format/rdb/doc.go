// Package rdb determines whether a stopped server's files hold data, and their replication ID and
// offset. Elections and the boot fence rely on it (promise data-wins), so an unreadable file always
// counts as data.
//
// It reads only file headers, never the dataset.
package rdb
