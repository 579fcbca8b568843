package newest

import "testing"

func TestSkippedCopyRanksLastAmongEquals(t *testing.T) {
	at := func(offset int64) Position {
		return Position{Term: Term{Count: firstCount}, ReplID: "a", Offset: offset, Written: offset}
	}
	for name, c := range map[string]struct {
		other Answer
		want  Outcome
	}{
		"an equal copy":              {Answer{Position: at(5)}, Behind},
		"an older copy":              {Answer{Position: at(4)}, Leads},
		"one that has skipped too":   {Answer{Position: at(5), Skipped: true}, Leads},
		"one that is unable to lead": {Answer{Position: at(5), Unavailable: true}, Leads},
	} {
		c.other.Node, c.other.Data = "n2", true
		copies := Case{Answers: []Answer{{Node: "n1", Position: at(5), Data: true, Skipped: true}, c.other}}
		if got := copies.Decide("n1").Outcome; got != c.want {
			t.Errorf("compared with %s: %s, want %s", name, got, c.want)
		}
	}
}
