package sim

import "testing"

func TestCanSpread(t *testing.T) {
	zone := func(n *node) string { return n.name }
	for name, c := range map[string]struct {
		shards []string // the zones of each shard's members
		want   bool
	}{
		"a ring":                       {[]string{"ab", "bc", "ca"}, true},
		"two switchovers are needed":   {[]string{"ab", "ab", "bc"}, true},
		"three shards share two zones": {[]string{"ab", "ab", "ba"}, false},
		"four masters in three zones":  {[]string{"ab", "bc", "ca", "ab"}, false},
	} {
		var members []clusterMember
		for shard, zones := range c.shards {
			for _, z := range zones {
				members = append(members, clusterMember{shard: shard, node: &node{name: string(z)}})
			}
		}
		if got := canSpread(nil, members, zone); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestUnattendedScheduleSurvivesItsTextFormat(t *testing.T) {
	s := newUnattendedSchedule(8)
	again, err := ParseSchedule(s.String())
	if err != nil || !again.Zones || again.ReplaceAfter != s.ReplaceAfter || again.PromoteAfter != s.PromoteAfter {
		t.Errorf("got %v and\n%s", err, again)
	}
}
