package keycopy

import "testing"

func TestAfterEviction(t *testing.T) {
	s := Side{shards: []*shard{{began: info{"used_memory": "1000", "db0": "keys=10,expires=4"}}, {began: info{}}}}
	for _, c := range []struct {
		policy          string
		maxmemory, want int64
	}{
		{"", 500, 1000}, {"noeviction", 500, 1000}, {"allkeys-lru", 500, 500}, {"allkeys-lru", 0, 1000},
		{"allkeys-lru", 2000, 1000}, {"volatile-ttl", 500, 600}, {"volatile-ttl", 700, 700},
	} {
		if got := s.AfterEviction(c.maxmemory, c.policy); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
