package redisconf

import "testing"

// TestCanonical covers directive names of engines newer than the installed one.
func TestCanonical(t *testing.T) {
	for name, want := range map[string]string{
		"set-max-listpack-entries":                  "set-max-listpack-entries", // Redis 7.2; no engine has set-max-ziplist-entries
		"hash-max-listpack-entries":                 "hash-max-ziplist-entries",
		"list-max-listpack-size":                    "list-max-ziplist-size",
		"ZSET-max-listpack-value":                   "zset-max-ziplist-value",
		"commandlog-execution-slower-than":          "slowlog-log-slower-than", // Valkey 8.1
		"commandlog-slow-execution-max-len":         "slowlog-max-len",
		"commandlog-request-larger-than":            "commandlog-request-larger-than",
		"sentinel primary-reboot-down-after-period": "sentinel master-reboot-down-after-period",
	} {
		if got := Canonical(name); got != want {
			t.Errorf("%s is %s, want %s", name, got, want)
		}
	}
}
