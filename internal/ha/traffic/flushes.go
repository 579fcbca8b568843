package traffic

import (
	"cmp"
	"slices"
	"time"
)

// Flush is the last FLUSHALL or FLUSHDB of the connections that have the same host, name, user and proxy.
type Flush struct {
	// At is when the proxy received it, by the proxy's clock.
	At time.Time `json:"at"`
	// Command is `FLUSHALL` or `FLUSHDB`. DB is the database that the client had selected.
	Command string `json:"command"`
	DB      int    `json:"db"`
	// Count includes the client's earlier flushes.
	Count int `json:"count"`
	// Address is the host and port, or `unix-socket`.
	Address string `json:"address"`
	// Name is set by `CLIENT SETNAME`.
	Name  string `json:"name,omitempty"`
	User  string `json:"user"`
	Proxy string `json:"proxy"`
}

// maxFlushes limits the clients whose flushes a proxy remembers.
const maxFlushes = 20

// AddFlush appends f to a list. It replaces the entry of the same client, so that a test suite displaces no other.
func AddFlush(list []Flush, f Flush) []Flush {
	same := func(old Flush) bool {
		return hostOf(old.Address) == hostOf(f.Address) && old.Name == f.Name && old.User == f.User
	}
	f.Count = 1
	if i := slices.IndexFunc(list, same); i >= 0 {
		f.Count += list[i].Count
		list = slices.Delete(list, i, i+1)
	}
	return append(list[max(0, len(list)-maxFlushes+1):], f)
}

// mergeFlushes adds the flushes of a proxy to all, and returns the n newest.
func mergeFlushes(all []Flush, proxy string, flushes []Flush, n int) []Flush {
	for _, f := range flushes {
		f.Name, f.User, f.Proxy = display(f.Name), display(f.User), display(proxy)
		all = append(all, f)
	}
	slices.SortFunc(all, func(a, b Flush) int { return cmp.Or(b.At.Compare(a.At), cmp.Compare(a.Proxy, b.Proxy)) })
	return all[:min(n, len(all))]
}
