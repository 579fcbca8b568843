package operation

import (
	"strconv"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestPrunable(t *testing.T) {
	done := func(kind fleet.RequestKind, group string, refused bool) fleet.Request {
		return fleet.Request{Kind: kind, Groups: []string{group}, Phase: fleet.RequestDone, Refused: refused}
	}
	other := done(fleet.RequestSettings, "a", true)
	failed, moved := done(fleet.RequestShardFailover, "a", true), done(fleet.RequestShardFailover, "a", false)
	open := fleet.Request{Kind: fleet.RequestShardFailover, Groups: []string{"a"}, Phase: fleet.RequestBegun}
	for name, c := range map[string]struct {
		requests []fleet.Request
		want     string
	}{
		"within the limit":         {[]fleet.Request{other}, ""},
		"the oldest go":            {[]fleet.Request{other, other, other, other}, "0 1"},
		"an open one stays":        {[]fleet.Request{open, other, other}, "1"},
		"only open ones":           {[]fleet.Request{open, open, open}, ""},
		"the last failure stays":   {[]fleet.Request{failed, failed, other, other, other}, "0 2"},
		"also during a retry":      {[]fleet.Request{failed, other, other, open}, "1"},
		"not after a success":      {[]fleet.Request{failed, moved, other, other}, "0 1"},
		"each cluster has its own": {[]fleet.Request{failed, done(fleet.RequestShardFailover, "b", false), other, other}, "1"},
		"each kind has its own":    {[]fleet.Request{done(fleet.RequestRepair, "a", true), moved, other, other}, "1"},
		"not of a removed cluster": {[]fleet.Request{done(fleet.RequestRepair, "gone", true), other, other}, "0"},
	} {
		cluster := fleet.Group{Cluster: &fleet.Layout{}}
		w := fleet.World{Requests: map[string]fleet.Request{}, Groups: map[string]fleet.Group{"a": cluster, "b": cluster}}
		for i, r := range c.requests {
			r.ID = strconv.Itoa(i)
			w.Requests[r.ID] = r
		}
		if got := strings.Join(Prunable(w, 2), " "); got != c.want {
			t.Errorf("%s: pruned %q, want %q", name, got, c.want)
		}
	}
}
