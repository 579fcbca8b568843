package insync

import (
	"testing"
	"time"
)

// disks feeds a comparison the readings of a master and a replica.
type disks struct {
	DiskComparison
	now             time.Time
	master, replica DiskReading
	// foundAfter is when the disk was first found slow, and found the last result.
	foundAfter, found time.Duration
}

const quick, ms = 2 * time.Millisecond, time.Millisecond

func (d *disks) read(after time.Duration) {
	d.now = d.now.Add(after)
	d.master.At, d.replica.At = d.now, d.now
	if d.found = d.Add(d.master, d.replica); d.found > 0 && d.foundAfter == 0 {
		d.foundAfter = d.now.Sub(time.Unix(0, 0))
	}
}

// sync records an fsync that ends after took, as the engine's latency monitor does.
func (d *disks) sync(r *DiskReading, took time.Duration) {
	r.AOFSize++
	if second := d.now.Add(took).Truncate(time.Second); r.Threshold > 0 && took >= r.Threshold {
		if !second.Equal(r.LongestAt) {
			r.Longest = 0
		}
		r.Longest, r.LongestAt = max(r.Longest, took), second
	}
}

// write makes writes with these fsync times for a period.
func (d *disks) write(period, master, replica time.Duration) {
	for end := d.now.Add(period); d.now.Before(end); {
		d.sync(&d.master, master)
		d.sync(&d.replica, replica)
		d.read(max(master, 250*ms))
	}
}

func (d *disks) idle(period time.Duration) {
	for end := d.now.Add(period); d.now.Before(end); {
		d.read(250 * ms)
	}
}

func repeat(n int, step func(*disks)) func(*disks) {
	return func(d *disks) {
		for range n {
			step(d)
		}
	}
}

func TestSlowDiskIsFound(t *testing.T) {
	const s, minute, never = time.Second, time.Minute, time.Duration(0)
	for name, c := range map[string]struct {
		story func(*disks)
		after time.Duration
	}{
		"2 s":                         {func(d *disks) { d.write(minute, 2*s, quick) }, 20 * s},
		"0.6 s":                       {func(d *disks) { d.write(minute, 600*ms, quick) }, 20400 * ms},
		"15 s":                        {func(d *disks) { d.write(minute, 15*s, quick) }, minute},
		"few writes":                  {repeat(20, func(d *disks) { d.write(s, s, quick); d.idle(4 * s) }), 21 * s},
		"ten times the replica":       {func(d *disks) { d.write(minute, 2*s, 200*ms) }, 20 * s},
		"one stall of the replica":    {func(d *disks) { d.write(18*s, s, quick); d.write(s, s, s); d.write(s, s, quick) }, 20 * s},
		"under ten times the replica": {func(d *disks) { d.write(minute, 2*s, 201*ms) }, never},
		"all disks are slow":          {func(d *disks) { d.write(minute, 2*s, 2*s) }, never},
		"500 ms":                      {func(d *disks) { d.write(minute, 500*ms, quick) }, never},
		"for 19 s at a time":          {repeat(5, func(d *disks) { d.write(19*s, s, quick); d.write(1, quick, quick) }), never},
		"a stall every second":        {repeat(60, func(d *disks) { d.write(1, 750*ms, quick); d.write(1, quick, quick) }), never},
		"one long fsync":              {func(d *disks) { d.write(1, 25*s, quick); d.idle(minute) }, never},
		"rare slow fsyncs":            {repeat(9, func(d *disks) { d.write(1, s, quick); d.idle(11 * s) }), never},
		"idle":                        {func(d *disks) { d.idle(minute) }, never},
		"idle after slow fsyncs":      {func(d *disks) { d.write(15*s, s, quick); d.idle(minute) }, never},
		"all disks become slow": {func(d *disks) {
			d.write(minute, quick, quick)
			d.write(minute, 5*s, 5*s)
		}, never},
		"the replica's follows a little later": {func(d *disks) {
			d.write(14*s, s, quick)
			d.write(minute, s, s)
		}, never},
		"slow commands": {func(d *disks) {
			d.write(1, s, quick)
			repeat(30, func(d *disks) { d.now = d.now.Add(2 * s); d.write(1, quick, quick) })(d)
		}, never},
		"a rewrite": {func(d *disks) { d.master.Saving = true; d.write(minute, 2*s, quick) }, never},
		"after a rewrite": {func(d *disks) {
			d.master.Saving = true
			d.write(10*s, s, quick)
			d.master.Saving = false
			d.write(minute, s, quick)
		}, 31 * s},
		"another master":              {func(d *disks) { d.write(15*s, s, quick); d.master.RunID = "new"; d.write(15*s, s, quick) }, never},
		"the replica records nothing": {func(d *disks) { d.replica.Threshold = 0; d.write(minute, 2*s, 2*s) }, never},
		"a high threshold":            {func(d *disks) { d.master.Threshold = 5 * s; d.write(minute, quick, quick) }, never},
		"a high one on the replica":   {func(d *disks) { d.replica.Threshold = s; d.write(minute, 2*s, 900*ms) }, never},
	} {
		t.Run(name, func(t *testing.T) {
			reading := DiskReading{RunID: "first", Threshold: 49 * ms}
			d := &disks{now: time.Unix(0, 0), master: reading, replica: reading}
			d.read(0)
			if c.story(d); d.foundAfter != c.after {
				t.Errorf("found after %s, want %s", d.foundAfter, c.after)
			}
			if d.write(1, quick, quick); d.found != 0 {
				t.Error("it is still slow after a fast fsync")
			}
		})
	}
}
