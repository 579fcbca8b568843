package newest

import (
	"fmt"
	"slices"
	"testing"
)

func TestTailsOrderCopiesThatAreClose(t *testing.T) {
	at := func(offset int64, tail Tail) Answer {
		return Answer{Position: Position{Term: Term{Count: firstCount}, ReplID: "a", Offset: offset, Written: offset}, Data: true, Tail: tail}
	}
	restarted := at(900, "abcdef")
	restarted.ReplID, restarted.Term.Count = "b", firstCount+1
	for name, c := range map[string]struct {
		copies []Answer // n1 was the master
		want   string
	}{
		"a replica has one more write":      {[]Answer{at(900, "abcdef"), at(500, "bcdefg")}, "n2"},
		"the master has one more write":     {[]Answer{at(500, "abcdefg"), at(900, "bcdef")}, "n1"},
		"the offsets are the same":          {[]Answer{at(500, "abcdef"), at(500, "abcdefg")}, "n2"},
		"each continues the next":           {[]Answer{at(500, "cdefgh"), at(700, "bcdefg"), at(900, "abcdef")}, "n1"},
		"a copy without a tail is between":  {[]Answer{at(900, "abcdef"), at(500, "bcdefg"), at(700, "")}, "n2"},
		"the writes are the same":           {[]Answer{at(500, "abcdef"), at(500, "bcdef")}, "n1"},
		"the writes repeat":                 {[]Answer{at(900, "abababab"), at(500, "ababababa")}, "n1"},
		"the same write repeats":            {[]Answer{at(900, "aaaaa"), at(500, "aaaaaa")}, "n1"},
		"they share too few writes":         {[]Answer{at(900, "abcdef"), at(500, "cdefgh")}, "n1"},
		"one has too few writes":            {[]Answer{at(900, "cdef"), at(500, "abcdefg")}, "n1"},
		"they differ earlier":               {[]Answer{at(900, "xbcdef"), at(500, "abcdefg")}, "n1"},
		"they are as far apart as may be":   {[]Answer{at(500+nearBytes, "abcdef"), at(500, "bcdefg")}, "n2"},
		"they are too far apart":            {[]Answer{at(501+nearBytes, "abcdef"), at(500, "bcdefg")}, "n1"},
		"the master has begun another term": {[]Answer{restarted, at(500, "bcdefg")}, "n1"},
	} {
		for i := range c.copies {
			c.copies[i].Node, c.copies[i].Master = fmt.Sprint("n", i+1), i == 0
		}
		var leaders []string
		for _, a := range c.copies {
			if (Case{Answers: c.copies}).Decide(a.Node).Outcome == Leads {
				leaders = append(leaders, a.Node)
			}
		}
		if !slices.Equal(leaders, []string{c.want}) {
			t.Errorf("%s: %v can lead, want %s", name, leaders, c.want)
		}
	}
}
