package keycopy

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestPatternsMatchAsInScan compares random patterns, including malformed ones, with the server's results.
//
//suite:engines
func TestPatternsMatchAsInScan(t *testing.T) {
	t.Parallel()
	server, _ := redistest.Serve(t, t.TempDir(), "")
	random := rand.New(rand.NewPCG(1, 2))
	text := func(alphabet string, length int) string {
		b := make([]byte, length)
		for i := range b {
			b[i] = alphabet[random.IntN(len(alphabet))]
		}
		return string(b)
	}
	names := []string{"", "é", "\xff", "A", "a/b", "a\nb", "{a}b", strings.Repeat("a", 20)}
	for i := range 400 {
		names = append(names, text(`aaabbc*?[]^-\`, 1+i%5))
	}
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	for _, name := range names {
		server.Do("SET", name, 1)
	}
	patterns := []string{"*", "**", "?", "??", "[é]?", "[\x80-\xff]", "[!a]", "{a}*", "a*a*a*a*a*a*a*a*a*a*b"}
	for i := range 4000 {
		patterns = append(patterns, text(`aabc**?[[]]^-\`, 1+i%8))
	}
	for _, pattern := range patterns {
		want, _, err := server.Client.Scan(t.Context(), 0, pattern, 10000).Result()
		errtest.Must(t, err)
		got := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !matches(pattern, name) })
		if slices.Sort(want); !slices.Equal(got, want) {
			t.Fatalf("%q matches %q, want %q", pattern, got, want)
		}
	}
}

// TestManyStarsDoNotHang has no server to compare with: Redis 6.2.6 needs exponential time for such a pattern.
func TestManyStarsDoNotHang(t *testing.T) {
	t.Parallel()
	pattern, name := strings.Repeat("a*", 50)+"b", strings.Repeat("a", 1000)
	if matches(pattern, name) {
		t.Error("a name without the last letter matches")
	}
	if !matches(pattern, name+"b") {
		t.Error("a name with the last letter does not match")
	}
}
