package fleet

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// leastEvery is low enough for tests. Intervals below oftenEvery get a warning about their cost.
const (
	leastEvery = Period(5 * time.Second)
	oftenEvery = Period(10 * time.Minute)
)

func (v *validator) backup(path string, g GroupSpec) {
	b := g.Backup
	if b == (BackupSpec{}) {
		return
	}
	if _, err := ParseStore(b.To); err != nil {
		v.errorf(path+".to", "%s", err)
	}
	if b.Keep < 0 {
		v.errorf(path+".keep", "%d is no number of backups; write 1 or more", b.Keep)
	}
	if _, err := b.ProofGap(); err != nil {
		v.errorf(path+".prove", "%s", err)
	} else if err := checkMonths(b.Prove); err != nil { // stored as it was typed, so existing specs must stay valid
		v.warnf(path+".prove", "%s; it counts as minutes", err)
	}
	if age := b.KeepFor.Std(); age > 0 && age < time.Hour && (b.Interval() == 0 || age < b.Interval()) {
		v.warnf(path+".keep_for", "%s is less than an hour (m is minutes); write months in days, as 180d", b.KeepFor)
	}
	if _, err := b.TimeOfDay(); err != nil {
		v.errorf(path+".at", "%s", err)
	}
	every := Period(b.Interval())
	switch {
	case every == 0 && (b.Log || b.Prove != ""):
		v.errorf(path, "log and prove are the coordinator's work, and it has no schedule; add every = \"1d\"")
	case every == 0:
		v.warnf(path, "there is no schedule, so only `redfleet backup %s` makes a backup; every = \"1d\" has the coordinator make them", g.Name)
	case every < leastEvery:
		v.errorf(path+".every", "%s is too often; write %s or more, and log = true to keep each write", every, leastEvery)
	case b.At != "" && day%every.Std() != 0 && every.Std()%day != 0:
		v.errorf(path+".at", "backups every %s would not come back to one time of day; take at out, or have every be whole days or a part of one, as 6h", every)
	case every < oftenEvery:
		v.warnf(path+".every", "each backup has a replica fork and send all its data, here every %s; log = true keeps each write for less", every)
	}
	if alone := len(g.Nodes) == 1 && g.Topology != Cluster || g.Topology == Cluster && g.Copies() == 1; alone && every != 0 {
		v.errorf(path, "the schedule takes its backups from a replica, and the group has none; add one, or take the schedule out")
	}
}

// TimeOfDay returns At as the time since midnight UTC, or 0 if it is not set.
func (b BackupSpec) TimeOfDay() (time.Duration, error) {
	for _, layout := range []string{"15:04", "15:04 UTC", "15:04Z07:00", "15:04 Z07:00"} {
		if t, err := time.Parse(layout, b.At); err == nil {
			return time.Duration(t.UTC().Hour())*time.Hour + time.Duration(t.UTC().Minute())*time.Minute, nil
		}
	}
	if b.At == "" {
		return 0, nil
	}
	return 0, fmt.Errorf("%q is no time of day; write \"03:00\", which is in UTC, or \"03:00+02:00\"", b.At)
}

// ProofGap returns the minimum time between verifications; 0 for ProveEach and ProveNever.
func (b BackupSpec) ProofGap() (time.Duration, error) {
	var gap Period
	named := slices.Contains([]string{"", ProveEach, ProveNever}, b.Prove)
	if !named && gap.UnmarshalText([]byte(strings.ToLower(b.Prove))) != nil {
		return 0, fmt.Errorf("%q is neither %q, %q, nor the time between two proofs, as \"7d\"", b.Prove, ProveEach, ProveNever)
	}
	return gap.Std(), nil
}
