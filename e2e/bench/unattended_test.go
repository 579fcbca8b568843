package main

import (
	"strings"
	"testing"
	"time"
)

func TestWorstZone(t *testing.T) {
	shard := func(master, replica int) shardCopies { return shardCopies{master: master, replicas: []int{replica}} }
	for name, c := range map[string]struct {
		placement placement
		want      string
	}{
		"one master in each zone":        {placement{shard(1, 4), shard(2, 5), shard(3, 6)}, "a"},
		"two masters in one zone":        {placement{shard(4, 1), shard(2, 5), shard(3, 6)}, "b"},
		"both copies of a shard in zone": {placement{shard(1, 4), shard(2, 6), shard(3, 5)}, "c"},
	} {
		if got := c.placement.worstZone("a"); got != c.want {
			t.Errorf("%s: got zone %s, want %s", name, got, c.want)
		}
	}
}

func TestOnlyWritesJustBeforeAPowerCutAreExcused(t *testing.T) {
	cut := time.Now()
	for name, c := range map[string]struct {
		sent, answered time.Duration
		want           int
	}{
		"older":     {-3 * time.Second, -3 * time.Second, 1},
		"recent":    {-time.Second, -time.Second, 0},
		"in flight": {-time.Millisecond, time.Millisecond, 0},
		"later":     {time.Second, time.Second, 1},
	} {
		lost := []acknowledgedWrite{{sent: cut.Add(c.sent), answered: cut.Add(c.answered)}}
		if got := countUnexcused(lost, []time.Time{cut}, unsyncedWindow); got != c.want {
			t.Errorf("%s: counted %d, want %d", name, got, c.want)
		}
	}
}

func TestAdjustSpecSetsBothWaits(t *testing.T) {
	event := unattendedEvent{replaceAfter: quickReplacement}
	got := event.adjustSpec("replace_after = \"30m\"\n")
	if !strings.HasPrefix(got, "replace_after = \"20s\"\npromote_after = \"15s\"\n") {
		t.Errorf("got %q", got)
	}
}
