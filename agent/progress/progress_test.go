package progress

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

type clocked struct {
	Tracker
	now     time.Time
	reports int
}

func (c *clocked) repeat(seconds int, s Sample) {
	for range seconds {
		before := c.Shown
		c.now = c.now.Add(time.Second)
		if c.Observe(c.now, s); c.Shown != before {
			c.reports++
		}
	}
}

// load loads one percent a second, and reports whether that counted as an advance.
func (c *clocked) load(percent int64) bool {
	began := c.now
	for done := range percent {
		c.repeat(1, Sample{Stage: fleet.WorkLoading, Done: done + 1, Bytes: done + 1, Total: 100})
	}
	return c.AdvancedAt.After(began)
}

func TestReportsAreRare(t *testing.T) {
	var brief, long clocked
	if brief.load(2) || brief.reports > 0 {
		t.Errorf("brief work is reported: %+v", brief)
	}
	long.load(38)
	if got := long.Shown.String(); got != "loading its data: 38%, about 1m2s left in this stage" || long.reports != 8 {
		t.Errorf("%d reports, the last with %q", long.reports, got)
	}
	if long.repeat(30, Sample{Silent: true}); long.Shown == nil {
		t.Error("a briefly silent server is no longer loading")
	}
	if long.repeat(30, Sample{Silent: true}); long.Shown != nil || long.Moving(long.now) {
		t.Error("a frozen server is still loading")
	}
}

func TestOnlyAFurtherAttemptAdvances(t *testing.T) {
	var c clocked
	for i, attempt := range []struct {
		healthyBefore int
		percent       int64
		advances      bool
	}{{0, 40, true}, {0, 20, false}, {5, 43, false}, {0, 80, true}, {60, 20, true}} {
		c.repeat(120, Sample{})
		c.repeat(attempt.healthyBefore, Sample{Healthy: true})
		if got := c.load(attempt.percent); got != attempt.advances {
			t.Errorf("attempt %d: advanced=%t", i, got)
		}
	}
}

func TestABackgroundSaveIsShownButExtendsNoDeadline(t *testing.T) {
	var c clocked
	info := redis.Info{Snapshot: true}
	for done := range int64(8) {
		info.Forked = redis.Portion{Done: done + 1, Total: 100}
		c.repeat(1, sampleBackground(&info))
	}
	if got := c.Shown.String(); got != "saving its data: 8%, about 1m32s left in this stage" || !c.AdvancedAt.IsZero() || c.Moving(c.now) {
		t.Errorf("%q, advanced at %s", got, c.AdvancedAt)
	}
	info.Replicas = []redis.Replica{{State: "wait_bgsave"}}
	if c.repeat(1, sampleBackground(&info)); c.Shown != nil {
		t.Errorf("the snapshot for a full sync is shown as %s", c.Shown)
	}
}
