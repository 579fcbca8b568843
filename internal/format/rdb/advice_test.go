package rdb

import (
	"strings"
	"testing"
)

func TestFormatAdviceSuggestsOnlyUpgradesThatHelp(t *testing.T) {
	const upgrade = "upgrade the group"
	for _, tc := range []struct{ writer, reader, want string }{
		{"redis 7.2.11", "valkey 9.1.0", ""},
		{"valkey 8.1.1", "redis 7.2.11", ""},
		{"redis 8.0.2", "redis 7.4.7", ""},
		{"redis 7.4.7", "redis 7.0.15", upgrade},
		{"valkey 8.1.1", "redis 7.0.15", upgrade},
		{"valkey 9.1.0", "valkey 8.1.1", upgrade},
		{"redis 7.4.7", "valkey 8.1.1", `name = "redis", version = "7.4"`},
		{"redis 8.8.0", "valkey 9.1.0", `name = "redis", version = "8.8"`},
		{"valkey 9.1.0", "redis 8.8.0", `name = "valkey", version = "9.1"`},
	} {
		got := FormatAdvice(tc.writer, tc.reader)
		if !strings.Contains(got, tc.want) || (got == "") != (tc.want == "") ||
			strings.Contains(got, upgrade) != (tc.want == upgrade) {
			t.Errorf("%s into %s: %q, want %q", tc.writer, tc.reader, got, tc.want)
		}
	}
}
