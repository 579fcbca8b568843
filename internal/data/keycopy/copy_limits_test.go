package keycopy

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestSynchronousTargetNamesLostAfter(t *testing.T) {
	t.Parallel()
	a, b := start(t, "rdbcompression no"), start(t, `proc-title-template "{title} {listen-addr} synchronous"`)
	a.Do("SET", "large", strings.Repeat("x", 3<<20))
	to := b.side(t)
	to.SetDownAfter(50 * time.Millisecond)
	if err := Check(t.Context(), a.side(t), to); !errors.Is(err, ErrTooLarge) || !strings.Contains(err.Error(), `lost_after = "1s"`) {
		t.Error(err)
	}
}

// TestSuggestedLimitsAreEnough applies what one refusal lists, and then copies.
func TestSuggestedLimitsAreEnough(t *testing.T) {
	t.Parallel()
	a := start(t, "rdbcompression no")
	b := start(t, "proto-max-bulk-len 1mb", "client-query-buffer-limit 2mb", "client-output-buffer-limit replica 2mb 0 0",
		"maxmemory-clients 4mb", "repl-backlog-size 16kb")
	replica := b.replica(t)
	for i, size := range []int{3 << 20, 6 << 20, 2 << 20, 5 << 20, 5 << 20, 5 << 20} {
		a.Do("RPUSH", i, strings.Repeat("x", size))
	}
	from, to := a.side(t), b.side(t, replica.Server)
	to.SetDownAfter(50 * time.Millisecond)
	err := Check(t.Context(), from, to)
	if !errors.Is(err, ErrTooLarge) || !strings.Contains(err.Error(), `"1" has 6291`) {
		t.Fatal(err)
	}
	var named []string
	var downAfter time.Duration
	for _, setting := range regexp.MustCompile(`\]: (\S+) = "(.*)"`).FindAllStringSubmatch(err.Error(), -1) {
		if named = append(named, setting[1]); setting[1] == "down_after" {
			downAfter, _ = time.ParseDuration(setting[2])
			continue
		}
		b.Do("CONFIG", "SET", setting[1], setting[2])
	}
	want := []string{"proto-max-bulk-len", "client-query-buffer-limit", "maxmemory-clients", "down_after", "client-output-buffer-limit"}
	if !slices.Equal(named, want) {
		t.Errorf("want %q in: %v", want, err)
	}
	to = b.side(t, replica.Server)
	to.SetDownAfter(downAfter)
	replica.Do("CLIENT", "PAUSE", 500) // so that it falls behind
	if done := copyAll(t, from, to); done.Keys != 6 || b.Info("sync_full") != "1" {
		t.Errorf("%+v after %s full syncs", done, b.Info("sync_full"))
	}
}
