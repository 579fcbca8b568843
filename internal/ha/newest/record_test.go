package newest

import (
	"slices"
	"testing"
	"time"
)

func at(count uint64, replID string, written int64) Position {
	return Position{Term: Term{Count: count}, ReplID: replID, Offset: written, Written: written}
}

func inexact(p Position) Position { p.Inexact = true; return p }

func aof(size int64) AOF { return AOF{Created: 50, Seq: 2, Size: size} }

// recorded returns a master's record with two samples, 300 bytes of writes and 20 of pings apart.
func recorded() PositionRecord {
	return PositionRecord{
		History: []Span{{Term: Term{Count: 2}, ReplID: "old", End: 900}, {Term: Term{Count: 3}, ReplID: "new", Alone: 60}},
		Samples: []Sample{{Position: at(3, "new", 1000), AOF: aof(500)}, {Position: at(3, "new", 1320), AOF: aof(800)}},
		Master:  true, Boot: "first", Taken: 70,
	}
}

func TestOnDisk(t *testing.T) {
	for name, tc := range map[string]struct {
		files  Files
		unused bool
		want   Position
		intact bool
	}{
		"as sampled":                     {files: Files{AOF: aof(800)}, want: at(3, "new", 1320), intact: true},
		"grown since":                    {files: Files{AOF: aof(830)}, want: at(3, "new", 1350), intact: true},
		"cut between two samples":        {files: Files{AOF: aof(600)}, want: at(3, "new", 1100)},
		"cut before all samples":         {files: Files{AOF: aof(450)}, want: at(3, "new", 950)},
		"cut to the base of a sync":      {files: Files{AOF: aof(450), ReplID: "new", Offset: 700}, want: at(3, "new", 700)},
		"cut after a later snapshot":     {files: Files{AOF: aof(450), ReplID: "new", Offset: 1320}, want: at(3, "new", 950)},
		"rewritten since":                {files: Files{AOF: AOF{Created: 50, Seq: 3, Size: 1}}, want: at(3, "new", 1320), intact: true},
		"rewritten after a full sync":    {files: Files{AOF: AOF{Created: 52}, ReplID: "new", Offset: 2000}, want: at(3, "new", 2000), intact: true},
		"and grown since":                {files: Files{AOF: AOF{Created: 52}, ReplID: "new", Offset: 1000, Appended: 900}, want: at(3, "new", 1900), intact: true},
		"rewritten without a manifest":   {files: Files{AOF: AOF{Created: 52, Seq: 1}}, want: at(3, "new", 1320), intact: true},
		"deleted and created again":      {files: Files{AOF: AOF{Created: 80, Seq: 2, Size: 88}}},
		"made from a backup":             {files: Files{AOF: AOF{Created: 55, Seq: 3}, ReplID: "new", Offset: 7, Saved: 55}, want: at(3, "new", 7)},
		"an older AOF":                   {files: Files{AOF: AOF{Created: 49, Seq: 9, Size: 900}}},
		"a snapshot of an earlier term":  {files: Files{ReplID: "old", Offset: 7, Saved: 65}, want: at(2, "old", 7)},
		"a snapshot from elsewhere":      {files: Files{ReplID: "other", Offset: 7, Saved: 65}, want: at(0, "other", 7)},
		"a lone master's snapshot":       {files: Files{Saved: 60}, want: at(3, "new", 0)},
		"an earlier one without an ID":   {files: Files{Saved: 59}},
		"no files":                       {},
		"the AOF from before a sync":     {files: Files{AOF: aof(800), ReplID: "new", Offset: 7}, unused: true, want: at(3, "new", 7)},
		"the AOF that followed the sync": {files: Files{AOF: AOF{Created: 51}}, unused: true, want: at(3, "new", 1320), intact: true},
		"an AOF made from the snapshot": {files: Files{AOF: AOF{Created: 51}, ReplID: "new", Offset: 7, Saved: 51}, unused: true,
			want: at(3, "new", 7)},
	} {
		r := recorded()
		r.Samples[1].Unused = tc.unused
		got, intact := r.OnDisk(tc.files)
		if got.At = 0; got != tc.want || intact != tc.intact {
			t.Errorf("%s: got %+v, intact %t; want %+v, intact %t", name, got, intact, tc.want, tc.intact)
		}
	}
}

func TestOnDiskKeepsPingsAndTimes(t *testing.T) {
	pinged := Position{Term: Term{Count: 3}, ReplID: "new", Offset: 1340, Written: 1320, At: 69}
	r := recorded()
	r.Samples[1].Position = pinged
	if got, _ := r.OnDisk(Files{AOF: aof(800), Logged: 99}); got != pinged {
		t.Errorf("an unchanged AOF is at %+v, want %+v", got, pinged)
	}
	if got, _ := new(PositionRecord).OnDisk(Files{ReplID: "new", Offset: 7, Saved: 65, Modified: 99}); got.At != 65 {
		t.Errorf("a snapshot without a record is at %+v, want the time of its header", got)
	}
}

func TestSnapshotCorrectsOnlyThePingsOfACutAOF(t *testing.T) {
	r := PositionRecord{Samples: []Sample{{Position: at(3, "new", 5050), AOF: aof(500)}}}
	for snapshot, want := range map[int64]int64{5000 - pingsAfterSync: 5000 - pingsAfterSync, 4999 - pingsAfterSync: 5000} {
		if got, _ := r.OnDisk(Files{AOF: aof(450), ReplID: "new", Offset: snapshot}); got.Written != want {
			t.Errorf("with a snapshot at %d, the AOF is at %d, want %d", snapshot, got.Written, want)
		}
	}
}

func TestBegin(t *testing.T) {
	holds := func(replID string, term Term) Answer { return Answer{Position: Position{Term: term, ReplID: replID}} }
	for name, tc := range map[string]struct {
		answers []Answer
		want    Term
	}{
		"after its own last term":            {nil, Term{0, 4}},
		"after that term's confirmed epoch":  {[]Answer{holds("new", Term{5, 3})}, Term{5, 4}},
		"after a term that it missed":        {[]Answer{holds("other", Term{0, 6})}, Term{0, 7}},
		"before a master that replaced it":   {[]Answer{holds("other", Term{1, 4})}, Term{0, 5}},
		"in its master's epoch":              {[]Answer{{Node: "n1", Position: Position{Term: Term{1, 4}, ReplID: "other"}}}, Term{1, 5}},
		"as a peer has numbered the same ID": {[]Answer{holds("next", Term{1, 5}), holds("other", Term{1, 6})}, Term{1, 5}},
	} {
		r := recorded()
		r.Begin(Span{ReplID: "next"}, r.Last(), "n1", Case{Answers: tc.answers})
		if got := r.TermOf("next"); got != tc.want || r.History[1].End != 1320 {
			t.Errorf("%s: got %+v, want the term %s", name, r.History, tc.want)
		}
	}
}

func TestBeginEndsTheTermOfAnOlderSnapshot(t *testing.T) {
	r := recorded()
	r.Begin(Span{ReplID: "next"}, at(2, "old", 7), "n1", Case{})
	want := []Span{{Term: Term{Count: 2}, ReplID: "old", End: 7}, {Term: Term{Count: 4}, ReplID: "next"}}
	if !slices.Equal(r.History, want) {
		t.Errorf("the history is %+v, want %+v", r.History, want)
	}
}

func TestConfirmOnlyRaisesTheEpoch(t *testing.T) {
	if new(PositionRecord).Confirm(1) {
		t.Error("an empty history has changed")
	}
	r := recorded()
	changed := []bool{r.Confirm(5), r.Confirm(5), r.Confirm(4)}
	if want := []bool{true, false, false}; !slices.Equal(changed, want) {
		t.Errorf("epochs 5, 5 and 4 changed the term: %v, want %v", changed, want)
	}
	if got := r.TermOf("new"); got != (Term{5, 3}) {
		t.Errorf("the term is %s, want 5.3", got)
	}
}

func TestSamplesOfARunningServer(t *testing.T) {
	const sampled, idle = 70, 80
	for name, tc := range map[string]struct {
		replID, counters string
		offset, now      int64
		// lastWrite is the expected Written and At.
		lastWrite [2]int64
		due       bool
	}{
		"nothing has happened":        {"new", "", 1320, idle, [2]int64{1320, 0}, false},
		"a ping":                      {"new", "", 1334, idle - 1, [2]int64{1320, 0}, false},
		"a ping, after an idle time":  {"new", "", 1334, idle, [2]int64{1320, 0}, true},
		"a write":                     {"new", "more", 1400, sampled, [2]int64{1400, sampled}, true},
		"another replication ID":      {"old", "", 1400, sampled, [2]int64{1400, sampled}, true},
		"an offset before the sample": {"new", "", 1319, idle, [2]int64{1319, idle}, true},
	} {
		r, now := recorded(), time.Unix(tc.now, 0)
		p := r.Live(tc.replID, tc.offset, tc.counters, now)
		if got := [2]int64{p.Written, p.At}; got != tc.lastWrite {
			t.Errorf("%s: the last write is at %v, want %v", name, got, tc.lastWrite)
		}
		if due := r.Due(p, tc.counters, now); due != tc.due {
			t.Errorf("%s: a sample is due: %t", name, due)
		}
	}
}

func TestStalePosition(t *testing.T) {
	rewritten := AOF{Created: 71, Seq: 3, Size: 100}
	for name, tc := range map[string]struct {
		files              Files
		everySecond, stale bool
	}{
		"grown right after the sample":     {files: Files{AOF: aof(900), Logged: 73}, everySecond: true},
		"grown without an agent":           {files: Files{AOF: aof(900), Logged: 74}, everySecond: true, stale: true},
		"grown after an idle period":       {files: Files{AOF: aof(900), Logged: 82}},
		"grown after a longer period":      {files: Files{AOF: aof(900), Logged: 83}, stale: true},
		"only a snapshot was saved later":  {files: Files{AOF: aof(900), Logged: 70, Modified: 99}},
		"copied as sampled":                {files: Files{AOF: aof(800), Logged: 99}},
		"an earlier AOF was copied in":     {files: Files{AOF: aof(600), Logged: 99}},
		"rewritten without an agent":       {files: Files{AOF: rewritten, Logged: 99}, stale: true},
		"just synced with the same master": {files: Files{AOF: rewritten, Logged: 71, ReplID: "new", Appended: 1}},
		"just synced with a new master":    {files: Files{AOF: rewritten, Logged: 71, ReplID: "next", Appended: 1}, stale: true},
		"no write since that sync":         {files: Files{AOF: rewritten, Logged: 71, ReplID: "next"}, stale: true},
		"a snapshot from elsewhere":        {files: Files{AOF: aof(900), Logged: 71, ReplID: "other"}},
		"no AOF":                           {files: Files{ReplID: "new", Saved: 99}},
	} {
		tc.files.Data = true
		a := AtRest(recorded(), Memory{}, Stopped{Files: tc.files, EverySecond: tc.everySecond})
		if a.Stale != tc.stale || a.Stale && a.At != tc.files.Logged {
			t.Errorf("%s: got %+v, want stale %t", name, a.Position, tc.stale)
		}
	}
	for _, data := range []bool{false, true} {
		if a := AtRest(PositionRecord{}, Memory{}, Stopped{Files: Files{Data: data, AOF: aof(88), Logged: 9}}); a.Stale != data {
			t.Errorf("an AOF without a record, data %t: got %+v", data, a.Position)
		}
	}
}

func TestDiscarded(t *testing.T) {
	stale := func(p Position) Position { p.Stale = true; return p }
	// The replica received 50 bytes of writes and 2,000 of messages between its samples. The master's term ended at 900.
	replica := PositionRecord{Samples: []Sample{{Position: at(2, "old", 850), AOF: aof(500)}, {Position: at(2, "old", 2900), AOF: aof(550)}}}
	restarted := Estimate{From: 850, Complete: true}
	for name, tc := range map[string]struct {
		p    Position
		end  Estimate
		want Loss
	}{
		"in the current term":              {p: stale(at(3, "new", 5000))},
		"behind":                           {p: at(2, "old", 800)},
		"ahead":                            {p: at(2, "old", 930), want: Loss{Bytes: 30}},
		"ahead by pings":                   {p: Position{ReplID: "old", Offset: 930, Written: 900}},
		"never recorded":                   {p: at(2, "old", Unbounded), want: Loss{Unrelated: true}},
		"of another history":               {p: at(2, "other", 1), want: Loss{Unrelated: true}},
		"behind by a stale position":       {p: stale(at(2, "old", 800)), want: Loss{Possible: true}},
		"behind by a lower bound":          {p: inexact(at(2, "old", 800)), want: Loss{Possible: true}},
		"a lower bound behind its master":  {p: inexact(at(2, "old", 800)), end: restarted},
		"a snapshot ahead by messages":     {p: Position{ReplID: "old", Written: 5000, Growth: Growth{800, 90}}, want: Loss{Possible: true}},
		"a snapshot ahead by writes":       {p: Position{ReplID: "old", Written: 5000, Growth: Growth{800, 130}}, want: Loss{Bytes: 30}},
		"ahead even by a stale position":   {p: stale(at(2, "old", 930)), want: Loss{Bytes: 30}},
		"ahead of a restart by messages":   {p: at(2, "old", 2900), end: restarted},
		"ahead of a restart by writes":     {p: at(2, "old", 2940), end: restarted, want: Loss{Bytes: 40}},
		"ahead by writes during a sample":  {p: at(2, "old", 2940), end: Estimate{From: 850, Slack: 40, Complete: true}},
		"ahead of a power cut by messages": {p: at(2, "old", 2900), end: Estimate{From: 850}, want: Loss{Possible: true}},
		"ahead of a rollback":              {p: at(2, "old", 2900), end: Estimate{From: 849, Complete: true}, want: Loss{Bytes: 2000}},
		"ahead of a stale position":        {p: at(2, "old", 2900), end: Estimate{From: 9, Complete: true, Stale: true}, want: Loss{Possible: true}},
	} {
		master := recorded()
		master.MarkEstimated(Answer{Position: Position{ReplID: "old", Stale: tc.end.Stale},
			SampledAt: tc.end.From, Slack: tc.end.Slack, Complete: tc.end.Complete})
		if got := replica.Discarded(tc.p, master.History); got != tc.want {
			t.Errorf("%s: got %+v, want %+v", name, got, tc.want)
		}
	}
}

func TestDiscardedInAGroupsOnlyTerm(t *testing.T) {
	master := PositionRecord{History: []Span{{Term: Term{Count: 2}, ReplID: "old"}}}
	master.MarkEstimated(Answer{Position: Position{ReplID: "old"}, SampledAt: 850})
	if got := new(PositionRecord).Discarded(at(2, "old", Unbounded), master.History); got != (Loss{}) {
		t.Errorf("got %+v, want no loss", got)
	}
}

func TestMessagesDoNotExplainWritesBeyondAnExactEnd(t *testing.T) {
	replica := PositionRecord{Samples: []Sample{{Position: at(2, "old", 0), AOF: aof(500)}, {Position: at(2, "old", 930), AOF: aof(530)}}}
	master := recorded()
	master.MarkEstimated(Answer{Position: Position{ReplID: "old", Stale: true}}) // not computed from a sample
	if got, want := replica.Discarded(at(2, "old", 930), master.History), (Loss{Bytes: 30}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
