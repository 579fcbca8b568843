package specdiff

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestLostProtection(t *testing.T) {
	t.Parallel()
	level := func(l fleet.Durability) fleet.GroupSpec { return fleet.GroupSpec{}.WithLevel(l) }
	config := func(pairs ...string) fleet.GroupSpec {
		g := fleet.GroupSpec{Config: fleet.Directives{}}
		for pair := range slices.Chunk(pairs, 2) {
			g.Config[pair[0]] = []string{pair[1]}
		}
		return g
	}
	for name, c := range map[string]struct {
		was, next fleet.GroupSpec
		want      string
	}{
		"a higher level":           {level(fleet.Fast), level(fleet.Synchronous), ""},
		"another directive":        {config(), config("timeout", "5"), ""},
		"no snapshots, but an AOF": {config(), config("save", ""), ""},
		"the AOF turned on":        {config("appendonly", "no"), config("appendfsync", "no"), ""},
		"one level lower":          {level(fleet.Synchronous), level(fleet.Acknowledged), "from synchronous to acknowledged"},
		"to bounded":               {level(fleet.Acknowledged), level(fleet.Bounded), "from acknowledged to bounded"},
		"to fast":                  {level(fleet.Bounded), level(fleet.Fast), "from bounded to fast"},
		"a level by directives":    {config("min-replicas-to-write", "1"), config(), "from bounded to fast"},
		"no AOF":                   {config(), config("APPENDONLY", "No"), "the AOF is turned off"},
		"no persistence":           {config("appendonly", "no"), config("appendonly", "no", "save", `""`), "loses all data"},
		"fewer fsyncs":             {config("appendfsync", "always"), config(), "synced less often"},
		"no fsyncs":                {config(), config("appendfsync", "no"), "synced less often"},
	} {
		got := strings.Join(Plan{Set: []Set{{Group: c.next, was: c.was.WithDurability()}}}.LostProtection(), "\n")
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: %q", name, got)
		}
	}
	pauses, continues := fleet.GroupSpec{}, fleet.GroupSpec{OnIsolation: fleet.OnIsolationContinue}
	if got := (Plan{Reshape: []Reshape{{Was: pauses, Group: continues}, {Was: continues, Group: pauses}}}).LostProtection(); len(got) != 1 {
		t.Errorf("on_isolation, in both directions: %q", got)
	}
}

func TestEndingBackupsIsDestructive(t *testing.T) {
	t.Parallel()
	const hour = fleet.Period(time.Hour)
	logged := fleet.BackupSpec{To: "/a", Every: hour, Log: true}
	for name, c := range map[string]struct {
		was, next fleet.BackupSpec
		want      bool
	}{
		"no store":               {logged, fleet.BackupSpec{}, true},
		"no schedule":            {fleet.BackupSpec{To: "/a", At: "03:00"}, fleet.BackupSpec{To: "/a"}, true},
		"no log":                 {logged, fleet.BackupSpec{To: "/a", Every: hour}, true},
		"a new log":              {fleet.BackupSpec{To: "/a", Every: hour}, logged, false},
		"a store that is unused": {fleet.BackupSpec{To: "/a"}, fleet.BackupSpec{}, false},
		"more frequent backups":  {fleet.BackupSpec{To: "/a", Every: 2 * hour}, fleet.BackupSpec{To: "/a", Every: hour}, true},
		"the same with keep_for": {fleet.BackupSpec{To: "/a", Every: 2 * hour, KeepFor: 48 * hour},
			fleet.BackupSpec{To: "/a", Every: hour, KeepFor: 48 * hour}, false},
	} {
		var p Plan
		p.onBackup(fleet.GroupSpec{Backup: c.was}, fleet.GroupSpec{Backup: c.next})
		if got := slices.ContainsFunc(p.BackupLines(""), func(l Line) bool { return l.Destructive }); got != c.want {
			t.Errorf("%s: %+v", name, p.BackupLines(""))
		}
	}
}
