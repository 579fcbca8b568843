package fleet

import (
	"strings"
	"testing"
	"time"
)

func TestLostAfterIsValidated(t *testing.T) {
	for _, c := range []struct {
		lostAfter, downAfter time.Duration
		quorum               int
		want                 string
	}{
		{0, time.Second, 1, ""},
		{500 * time.Millisecond, 3500 * time.Millisecond, 2, ""},
		{time.Second, 4 * time.Second, 2, ""},
		{499 * time.Millisecond, 5 * time.Second, 2, "too short"},
		{-time.Second, 5 * time.Second, 2, "too short"},
		{500 * time.Millisecond, 2 * time.Second, 2, `use down_after = "3.5s" or more`},
		{500 * time.Millisecond, 3 * time.Second, 2, `not be replaced early; use down_after = "3.5s" or more`},
		{2 * time.Second, 5 * time.Second, 2, `use down_after = "8s" or more`},
		{time.Second, 5 * time.Second, 1, "use quorum = 2"},
	} {
		var v validator
		v.lostAfter("lost_after", GroupSpec{Sentinel: SentinelSpec{Nodes: []string{"n1", "n2", "n3"}, Quorum: c.quorum,
			LostAfter: Duration(c.lostAfter), DownAfter: Duration(c.downAfter)}})
		got := ""
		for _, p := range append(v.errs, v.warnings...) {
			got += p.Message
		}
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("lost_after %s, down_after %s: %q, want %q", c.lostAfter, c.downAfter, got, c.want)
		}
	}
}

func TestSynchronousLostAfterWarnsOfBusyMasters(t *testing.T) {
	for lostAfter, warns := range map[time.Duration]bool{0: false, 600 * time.Millisecond: true, MaxBusy - 1: true, MaxBusy: false} {
		var v validator
		v.lostAfter("lost_after", GroupSpec{Durability: Synchronous, Sentinel: SentinelSpec{LostAfter: Duration(lostAfter)}})
		if len(v.errs) > 0 || warns != (len(v.warnings) == 1 && strings.Contains(v.warnings[0].Message, "only busy")) {
			t.Errorf("lost_after %s: errors %v, warnings %v", lostAfter, v.errs, v.warnings)
		}
	}
}
