//go:build long

package keycopy

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestCompareRedis8TypesLong uses keys whose payloads differ between the servers, which forces a
// comparison by content.
func TestCompareRedis8TypesLong(t *testing.T) {
	cache, _ := os.UserCacheDir()
	bin := filepath.Join(cache, "redfleet", "engines", "redis-8.8.0", "bin")
	if _, err := os.Stat(bin); err != nil {
		t.Fatal("this test needs redis-8.8.0: .ci/engines --fetch redis-8.8.0")
	}
	t.Setenv("PATH", bin)
	a, b := start(t), start(t, "rdbcompression no")
	long := strings.Repeat("x", 100)
	for i := range 2 * batchKeys {
		a.Do("VADD", "vectors", "VALUES", 3, i, i*i%7, 1, fmt.Sprint("item", i), "SETATTR", `{"n":1}`)
	}
	a.Do("ARSET", "array", 1<<40, long)
	a.Do("XADD", "stream", "IDMP", "producer", "1", "*", "f", long)
	a.Do("XGROUP", "CREATE", "stream", "readers", 0)
	from, to := a.side(t), b.side(t)
	for _, change := range [][]any{
		{"VADD", "vectors", "VALUES", 3, 9, 9, 9, "item1000"}, {"VSETATTR", "vectors", "item7", `{"n":2}`}, {"VREM", "vectors", "item7"},
		{"ARSET", "array", 1 << 40, "other"}, {"ARSEEK", "array", 7}, {"XCFGSET", "stream", "IDMP-DURATION", 5},
	} {
		copyAll(t, from, to)
		if d, err := Compare(t.Context(), from, to); err != nil || d.String() != "3 keys are equal" {
			t.Fatalf("after a copy: %s, %v", d, err)
		}
		b.Do(change...)
		if d, err := Compare(t.Context(), from, to); err != nil || d.Other != 1 || d.Keys[0].Key.Name != change[1] {
			t.Errorf("after %v: %s, %v", change, d, err)
		}
	}
}
