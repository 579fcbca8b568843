package redisconf

import (
	"slices"
	"strconv"
	"strings"
)

// sameLines reports whether both are equivalent to the engine.
func sameLines(name string, onDisk, want []line) bool {
	if len(onDisk) == 0 {
		return len(want) == 1 && isSentinelDefault(name, want[0].args)
	}
	if name == "save" { // "save 3600 1 300 100" is rewritten as two lines
		return slices.Equal(flattenLines(onDisk), flattenLines(want))
	}
	return slices.EqualFunc(onDisk, want, func(a, b line) bool {
		return slices.EqualFunc(a.args, b.args, func(x, y string) bool {
			return x == y || !holdsPassword(name) && normalizeValue(x) == normalizeValue(y)
		})
	})
}

func flattenLines(lines []line) []string {
	var all []string
	for _, l := range lines {
		all = append(all, l.args...)
	}
	return all
}

// holdsPassword reports whether a directive holds a password, which must match exactly.
func holdsPassword(name string) bool {
	return strings.Contains(name, "pass") || strings.Contains(name, "auth") || name == "user"
}

// normalizeValue normalizes values as CONFIG REWRITE may: sizes in bytes, yes and no in lower case.
func normalizeValue(arg string) string {
	lower := strings.ToLower(arg)
	if lower == "yes" || lower == "no" {
		return lower
	}
	if n, ok := Size(arg); ok {
		return strconv.FormatInt(n, 10)
	}
	return arg
}

// Size parses a size as the engine does: "512mb" is 512 × 1024², "1g" is 10⁹, and a bare number
// is bytes. It returns false if arg is invalid or negative.
func Size(arg string) (int64, bool) {
	lower := strings.ToLower(arg)
	digits := strings.TrimRight(lower, "bkmgt")
	n, err := strconv.ParseInt(digits, 10, 64)
	unit, known := sizeUnits[lower[len(digits):]]
	if err != nil || !known || n < 0 || n > (1<<62)/unit {
		return 0, false
	}
	return n * unit, true
}

// sizeUnits are those of memtoull in the engine's util.c.
var sizeUnits = map[string]int64{
	"": 1, "b": 1, "k": 1e3, "kb": 1 << 10, "m": 1e6, "mb": 1 << 20, "g": 1e9, "gb": 1 << 30,
}

// isSentinelDefault reports whether Sentinel would omit the line as a default
// (rewriteConfigSentinelOption in sentinel.c; Redis 6.2 to 8 and Valkey).
func isSentinelDefault(name string, args []string) bool {
	if len(args) == 0 {
		return false
	}
	want, ok := map[string]string{
		"sentinel down-after-milliseconds":         "30000",
		"sentinel failover-timeout":                "180000",
		"sentinel parallel-syncs":                  "1",
		"sentinel master-reboot-down-after-period": "0",
		"sentinel deny-scripts-reconfig":           "yes",
		"sentinel resolve-hostnames":               "no",
		"sentinel announce-hostnames":              "no",
	}[name]
	return ok && args[len(args)-1] == want
}
