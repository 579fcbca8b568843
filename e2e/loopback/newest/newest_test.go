//go:build long

package newest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"
	"golang.org/x/sync/errgroup"

	"github.com/redfleet/redfleet/e2e/harness/restartlog"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
)

// TestSeedsLong plays five seeds that lose writes with release 0.3.0, or the seeds that `make test-newest` selects.
//
//suite:ci
func TestSeedsLong(t *testing.T) {
	seeds := []uint64{33, 39, 48, 59, 70}
	if count := setting(t, "SEEDS", 0); count > 0 {
		first := setting(t, "FIRST", 1_000_000+rand.Uint64N(1_000_000_000))
		fmt.Printf("make test-newest FIRST=%d SEEDS=%d\n", first, count)
		seeds = nil
		for i := range count {
			seeds = append(seeds, first+i)
		}
	}
	var sequences []sequence
	for _, seed := range seeds {
		sequences = append(sequences, generate(seed))
	}
	playAll(t, sequences)
}

// TestKnownSequencesLong plays sequences that have lost writes or left a group without a master.
func TestKnownSequencesLong(t *testing.T) {
	known := func(name string, k kind, steps string) sequence {
		return sequence{name, k, strings.Split(steps, "; "), "make test-newest KNOWN=" + name}
	}
	playAll(t, []sequence{
		known("master-first-loses-to-stale-replica", withAOF,
			"wait 2; kill n3; wait 5; kill n1,n2; start n1; wait 8; start n3; await 30; start n2"),
		known("late-master-loses-to-stale-replica", withAOF,
			"wait 2; kill n3; wait 5; stop n2; stop n1; start n2,n3; await 30; start n1"),
		known("paused-replica-beats-restarted-one", withAOF,
			"wait 2; pause n3; wait 5; kill n1,n2; start n3,n2; await 70; start n1"),
		known("paused-master-outlives-its-successor", withAOF,
			"wait 3; pause n1; await 12; wait 6; shutdown n3; wait 2; kill n2; wait 2; start n1; wait 2; start n2; await 12; start n3"),
		known("paused-master-resumes-beside-a-newer-replica", withRareSnapshots,
			"wait 2; pause n1; await 12; wait 4; stop n2,n3; wait 2; start n3; wait 2; start n1; await 12; start n2"),
		known("cluster-paused-replica-replaces-master", cluster,
			"wait 2; pause n2; wait 14; kill n1; start n2,n1"),
		known("rolled-back-master-erases-replicas", withAOF,
			"wait 2; copy n1; wait 5; stop n3; stop n2; stop n1; rollback n1; start n2,n3,n1"),
		known("cluster-master-reverted-by-a-few-writes", cluster,
			"wait 2; copy n1; wait 4; kill n3; wait 4; start n3; wait 4; kill n2; shutdown n3; wait 5; stop n1; wait 3; start n2; wait 4; "+
				"start n3; wait 1; revert n1; start n1"),
		known("new-master-restarts-before-the-sentinels-know-it", withAOF,
			"wait 3; copy n1; wait 3; pause n3; await 12; wait 4; shutdown n1; kill n2; revert n1; start n1; wait 2; start n3; start n2"),
		known("no-aof-deadlock-all-nodes-up", withRareSnapshots,
			"wait 2; stop n3; stop n2; wait 3; crash n1; start n2,n3"),
		known("advice-promotes-older-replica", withAOF,
			"wait 2; stop n3; wait 5; stop n2; stop n1; wipe n1; start n1,n2,n3"),
	})
}

// setting reads a number that the Makefile passes on.
func setting(t *testing.T, name string, fallback uint64) uint64 {
	text := os.Getenv("REDFLEET_NEWEST_" + name)
	if text == "" {
		return fallback
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil || n == 0 {
		t.Fatalf("%s=%s: use a positive number", name, text)
	}
	return n
}

// quiet discards the Redis client's messages about failed connections.
type quiet struct{}

func (quiet) Printf(context.Context, string, ...any) {}

// playAll plays the sequences and prints the summary. They mostly sleep, so more run at once than -parallel allows.
func playAll(t *testing.T, sequences []sequence) {
	goredis.SetLogger(quiet{})
	var (
		nets               fleettest.Nets
		labs               errgroup.Group
		mu                 sync.Mutex
		counts             = map[string]int{}
		cuts               restartlog.Cuts
		recovery, withTilt time.Duration
	)
	labs.SetLimit(int(setting(t, "PARALLEL", 12)))
	for _, s := range sequences {
		labs.Go(func() error {
			t.Run(s.name, func(t *testing.T) {
				var v verdict
				finished := false
				defer func() {
					mu.Lock()
					defer mu.Unlock()
					recovery, withTilt = max(recovery, v.recovery), max(withTilt, v.withTilt)
					cuts = append(cuts, v.cuts...)
					for name, is := range map[string]bool{
						"sequences": true, "lost": v.lost, "stuck": v.stuck, "races": v.race, "minority": v.minority,
						"degraded": v.degraded, "slow": v.slow, "clusters": s.kind == cluster, "aborted": !finished,
					} {
						if is {
							counts[name]++
						}
					}
				}()
				v, finished = playOne(t, nets.Take(t), s), true
			})
			return nil
		})
	}
	labs.Wait()
	fmt.Println(cuts)
	if err := cuts.Check(); err != nil {
		t.Error(err)
	}
	fmt.Printf("newest sequences=%d lost=%d stuck=%d degraded=%d slow=%d worst_recovery_s=%.1f races=%d with_tilt_s=%.1f "+
		"minority=%d clusters=%d aborted=%d\n", counts["sequences"], counts["lost"], counts["stuck"], counts["degraded"],
		counts["slow"], recovery.Seconds(), counts["races"], withTilt.Seconds(), counts["minority"], counts["clusters"],
		counts["aborted"])
	if counts["sequences"] == 0 {
		t.Error("no sequence is selected")
	}
}

// playOne prints a line for the sequence, or a report if it fails. The logs of slow and unusual ones are also kept.
func playOne(t *testing.T, network string, s sequence) verdict {
	l := startLab(t, network, s.kind)
	for _, step := range s.steps {
		l.play(step)
	}
	v := l.evaluate()
	result := "ok"
	campaign := setting(t, "SEEDS", 0) > 0 // other runs must not depend on the speed of the host
	if v.lost || v.stuck || v.degraded || v.slow && campaign {
		result = "FAILED"
		t.Errorf("%s\nrepeat with: %s", strings.Join(v.findings, "\n"), s.repeat)
	}
	line := fmt.Sprintf("%-6s %s (%s) seconds=%.0f recovery_s=%.1f with_tilt_s=%.1f race=%t minority=%t degraded=%t: %s\n", result,
		s.name, s.kind, l.now().Seconds(), v.recovery.Seconds(), v.withTilt.Seconds(), v.race, v.minority, v.degraded,
		strings.Join(s.steps, "; "))
	keep := os.Getenv("REDFLEET_NEWEST_LOGS")
	if keep != "" {
		keep = filepath.Join(keep, s.name)
	}
	alone := setting(t, "SEEDS", 0) == 1
	missed := slices.ContainsFunc(v.cuts, func(c restartlog.Cut) bool { return c.Hit != c.Target })
	if t.Failed() || alone || missed || v.race || v.slow {
		report := l.report(fmt.Sprintf("%s%s\nrepeat with: %s\n", line, strings.Join(v.findings, "\n"), s.repeat), keep)
		if t.Failed() || alone {
			line = report + "\n"
		}
	}
	fmt.Print(line)
	return v
}
