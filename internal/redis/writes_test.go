package redis

import "testing"

// TestFull checks that a server above maxmemory is full only if it cannot evict.
func TestFull(t *testing.T) {
	t.Parallel()
	over := Info{UsedMemory: 110, MaxMemory: 100, Keys: 5, Expiring: 2}
	for _, c := range []struct {
		name string
		edit func(*Info)
		want bool
	}{
		{"noeviction", func(i *Info) { i.Policy = "noeviction" }, true},
		{"below the limit", func(i *Info) { i.Policy, i.UsedMemory = "noeviction", 100 }, false},
		{"over it by what does not count", func(i *Info) { i.Policy, i.Uncounted = "noeviction", 10 }, false},
		{"no limit", func(i *Info) { i.Policy, i.MaxMemory = "noeviction", 0 }, false},
		{"a limit of 2^64-1", func(i *Info) { i.Policy, i.MaxMemory = "noeviction", -1 }, false},
		{"it evicts", func(i *Info) { i.Policy = "allkeys-lru" }, false},
		{"it has evicted all", func(i *Info) { i.Policy, i.Keys, i.Expiring = "allkeys-lru", 0, 0 }, true},
		{"only functions are left", func(i *Info) { i.Policy, i.Keys, i.Libraries = "allkeys-lru", 1, 1 }, true},
		{"it evicts what has an expiry", func(i *Info) { i.Policy = "volatile-ttl" }, false},
		{"nothing has an expiry", func(i *Info) { i.Policy, i.Expiring = "volatile-ttl", 0 }, true},
	} {
		i := over
		if c.edit(&i); i.Full() != c.want {
			t.Errorf("%s: got %v", c.name, !c.want)
		}
	}
}
