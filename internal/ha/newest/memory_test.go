package newest

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

// stoppedCopy is the input of AtRest.
type stoppedCopy struct {
	record PositionRecord
	memory Memory
	Stopped
}

// TestAtRest starts each case from a master that crashed right after its last sample, and has just seen n2.
func TestAtRest(t *testing.T) {
	last := at(3, "new", 1320)
	plusPings := func(p Position, bytes int64) Position { p.Offset += bytes; return p }
	grown := func(p Position, from int64) Position {
		p.Inexact, p.Growth = true, Growth{from, p.Written - from}
		return p
	}
	// Only a copy that has lost writes gives its latest sightings.
	sawN2 := []Sighting{{Node: "n2", Position: last}}
	for name, tc := range map[string]struct {
		then func(*stoppedCopy)
		want Answer
	}{
		"a crashed master has all its writes": {
			func(*stoppedCopy) {},
			Answer{Position: plusPings(last, 2*pingRate), Complete: true, Polled: 1320, SampledAt: 1320},
		},
		"its replicas may count hellos that it had not sampled": {
			func(c *stoppedCopy) { c.Sentinels, c.Files.Modified = 3, 75 },
			Answer{Position: plusPings(last, 7*(pingRate+3*helloRate)), Complete: true, Polled: 1320, SampledAt: 1320},
		},
		"it can have writes after its last poll": {
			func(c *stoppedCopy) { c.Files.AOF.Size += 30 },
			Answer{Position: plusPings(grown(at(3, "new", 1350), 1320), 2*pingRate), Complete: true, Polled: 1320, SampledAt: 1320},
		},
		"a reboot after a planned stop loses nothing": {
			func(c *stoppedCopy) { c.Boot, c.Under = "second", "n1" },
			Answer{Position: plusPings(last, 2*pingRate), Complete: true, Polled: 1320, SampledAt: 1320},
		},
		"a power failure may lose writes": {
			func(c *stoppedCopy) { c.Boot = "second" },
			Answer{Position: last, Polled: 1320, SampledAt: 1320},
		},
		"a shorter AOF has lost writes": {
			func(c *stoppedCopy) { c.Files.AOF.Size-- },
			Answer{Position: grown(at(3, "new", 1299), 1000), Polled: 1299, SampledAt: 1000},
		},
		"an AOF that reaches no sample is not estimated from one": {
			func(c *stoppedCopy) { c.Files.AOF.Size = 450 },
			Answer{Position: inexact(at(3, "new", 950)), Polled: 950},
		},
		"a directory that was rolled back does not count": {
			func(c *stoppedCopy) { c.memory.Recorded, c.memory.Joined = at(3, "new", 1321), true },
			Answer{Position: last, Polled: 1320, SampledAt: 1320, Remembers: sawN2},
		},
		"a power failure cut off the only sample of a term": {
			func(c *stoppedCopy) {
				c.record.Samples[0].Position, c.record.Samples[1].Position = at(2, "old", 900), at(3, "new", 0)
				c.Files.AOF.Size = 600
			},
			Answer{Position: grown(at(2, "old", 1000), 900), Polled: 1000, SampledAt: 900},
		},
		"a promotion after the last sample begins a term": {
			func(c *stoppedCopy) { c.record.Master = false },
			Answer{Position: at(4, "", 1320), Polled: 1320, SampledAt: 1320},
		},
		"a promotion just before a power failure does not": {
			func(c *stoppedCopy) { c.record.Master, c.Boot, c.Files.Modified = false, "second", c.record.Taken+12 },
			Answer{Position: last, Polled: 1320, SampledAt: 1320},
		},
		"a promotion without an agent, long before a power failure, does": {
			func(c *stoppedCopy) { c.record.Master, c.Boot, c.Files.Modified = false, "second", c.record.Taken+13 },
			Answer{Position: at(4, "", 1320), Polled: 1320, SampledAt: 1320},
		},
		"a master saved under an ID that was never sampled": {
			func(c *stoppedCopy) { c.Files = Files{Data: true, ReplID: "next", Offset: 2000, Saved: 71} },
			Answer{Position: Position{Term: Term{Count: 4}, ReplID: "next", Offset: 2000, Written: 2000, At: 71},
				Polled: 2000, Remembers: sawN2},
		},
		"an older backup on a master has no term": {
			func(c *stoppedCopy) { c.Files = Files{Data: true, ReplID: "other", Saved: 70} },
			Answer{Position: Position{ReplID: "other", At: 70}, Remembers: sawN2},
		},
		"a replica stopped before its master": {
			func(c *stoppedCopy) { c.Master, c.Under = false, "n2" },
			Answer{Position: last, Polled: 1320, SampledAt: 1320, Outlived: "n2"},
		},
		"a master of an earlier release": {
			func(c *stoppedCopy) { c.record, c.ReplID = PositionRecord{}, "seen" },
			Answer{Position: at(0, "seen", Unbounded), Unrecorded: true, Counts: true, Remembers: sawN2},
		},
		"a replica of an earlier release": {
			func(c *stoppedCopy) { c.record, c.Master = PositionRecord{}, false },
			Answer{Unrecorded: true, Counts: true, Remembers: sawN2},
		},
		"a replica that synced while its agent was stopped": {
			func(c *stoppedCopy) {
				c.record, c.Master, c.ReplID = PositionRecord{}, false, "seen"
				c.Files.ReplID, c.Files.Offset, c.Files.Appended = "synced", 100, 30
			},
			Answer{Position: Position{ReplID: "synced", Offset: 130, Written: 130, Inexact: true},
				Unrecorded: true, Counts: true, Remembers: sawN2},
		},
		"its snapshot says nothing about an AOF that is older": {
			func(c *stoppedCopy) {
				c.record, c.Master, c.ReplID = PositionRecord{}, false, "seen"
				c.Files.ReplID, c.Files.Offset = "synced", 100
			},
			Answer{Position: Position{ReplID: "seen"}, Unrecorded: true, Counts: true, Remembers: sawN2},
		},
		"or if it names no replication ID": {
			func(c *stoppedCopy) {
				c.record, c.Master, c.ReplID, c.Files.Appended = PositionRecord{}, false, "seen", 30
			},
			Answer{Position: Position{ReplID: "seen"}, Unrecorded: true, Counts: true, Remembers: sawN2},
		},
		"a new node": {
			func(c *stoppedCopy) { c.record, c.Files = PositionRecord{}, Files{} },
			Answer{Unrecorded: true, Remembers: sawN2},
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := stoppedCopy{record: recorded(), memory: Memory{Seen: map[string][]Sighting{"n3": nil}}}
			c.Stopped = Stopped{Node: "n1", Files: Files{Data: true, AOF: aof(800)}, Master: true, Boot: "first"}
			c.memory.See(sawN2[0])
			tc.then(&c)
			want := tc.want
			want.Node, want.Data, want.Master, want.History = "n1", c.Files.Data, c.Master, c.record.History
			if diff := cmp.Diff(want, AtRest(c.record, c.memory, c.Stopped)); diff != "" {
				t.Errorf("the answer differs (-want +got):\n%s", diff)
			}
		})
	}
}
