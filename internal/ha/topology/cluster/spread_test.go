package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

// TestApart writes each shard as a word with one letter per node, master first.
func TestApart(t *testing.T) {
	for shards, want := range map[string]string{
		"":                    "",
		"ab bc ca":            "",
		"ab ab ba":            "",
		"ba bc ca":            "1 a",
		"b bc ca":             "3 a",
		"cd c a ab a":         "4 b",
		"ad a bc b":           "1 d",
		"a a a bc b":          "4 c",
		"ab a a ba bc cb c d": "",
		"ab a a ba bc cd c":   "6 d",
	} {
		var choices []Choice
		for i, word := range strings.Fields(shards) {
			choices = append(choices, Choice{Shard: i + 1, Master: word[:1], Others: strings.Split(word[1:], "")})
		}
		if shard, to, due := NextSpread(choices, nil); due != (want != "") || due && fmt.Sprint(shard, " ", to) != want {
			t.Errorf("%s: %d to %q, want %q", shards, shard, to, want)
		}
	}
}

// TestSpreads marks leaving members with capital letters.
func TestSpreads(t *testing.T) {
	for shards, want := range map[string]bool{
		"a b c": true, "ab ab ac": true, "ab ab ba": false, "a a b c": false, "a a b c d": true, "a b aC": false, "a b c A": true, "abcd abcd abcd abcd": true,
	} {
		l := &fleet.Layout{}
		for _, word := range strings.Fields(shards) {
			var s fleet.Shard
			for _, node := range strings.Split(word, "") {
				s.Members = append(s.Members, fleet.ShardMember{Node: strings.ToLower(node), Leaves: node < "a"})
			}
			l.Shards = append(l.Shards, s)
		}
		if Spreads(l) != want {
			t.Errorf("%s: want %v", shards, want)
		}
	}
}
