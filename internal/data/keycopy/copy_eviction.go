package keycopy

import "strings"

// AfterEviction estimates the bytes of data that the largest master would keep with these settings, as of Open.
func (s *Side) AfterEviction(maxmemory int64, policy string) (largest int64) {
	for _, sh := range s.shards {
		data, keys := sh.began.dataBytes(), sh.began.count()
		switch {
		case maxmemory == 0 || data <= maxmemory:
		case strings.HasPrefix(policy, "allkeys-"):
			data = maxmemory
		case strings.HasPrefix(policy, "volatile-"):
			data = max(maxmemory, data/max(1, keys.Keys)*(keys.Keys-keys.Expiring))
		}
		largest = max(largest, data)
	}
	return largest
}
