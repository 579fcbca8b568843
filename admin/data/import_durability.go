package data

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// describeDurability describes each way in which the target protects data less than the source.
func (p *movePreview) describeDurability() (lines []string) {
	was, next := cmp.Or(p.source.Durability, fleet.Fast), cmp.Or(p.target.Durability, fleet.Fast)
	switch levels := fleet.Durabilities(); {
	case p.source.IsSynchronous() && !p.target.IsSynchronous():
		lines = append(lines, "Synchronous durability ends: a failover of group "+p.target.Name+
			" can lose acknowledged writes.")
	case slices.Index(levels, string(next)) < slices.Index(levels, string(was)):
		lines = append(lines, fmt.Sprintf("The durability drops from %s to %s, so a failure can lose more writes.",
			was, next))
	}
	if weaker := weakerSettings(p.from, p.to); weaker != nil {
		lines = append(lines, fmt.Sprintf("The settings of group %s give lower durability: %s.", p.target.Name,
			strings.Join(weaker, ", ")))
	}
	if p.target.OnIsolation == fleet.OnIsolationContinue && p.source.OnIsolation != fleet.OnIsolationContinue {
		lines = append(lines, "A master of group "+p.target.Name+" that is cut off keeps accepting writes, which are "+
			`then lost (on_isolation = "continue").`)
	}
	if before, after := p.source.Copies(), p.target.Copies(); after < before {
		lines = append(lines, fmt.Sprintf("Each key will have %s instead of %d.", text.Count(after, "copy"), before))
	}
	if before, after := p.from.settings["maxmemory-policy"], p.to.settings["maxmemory-policy"]; before != after {
		lines = append(lines, fmt.Sprintf("At its memory limit, group %s applies maxmemory-policy %s instead of %s.",
			p.target.Name, after, before))
	}
	return append(lines, p.describeBackups()...)
}

// describeBackups describes which copies outside the group the target lacks.
func (p *movePreview) describeBackups() (lines []string) {
	if p.source.Site != nil && p.target.Site == nil {
		lines = append(lines, "Group "+p.target.Name+" has no standby site.")
	}
	was, next := p.source.Backup, p.target.Backup
	switch before, after := was.Interval(), next.Interval(); {
	case before > 0 && after == 0:
		lines = append(lines, "Scheduled backups end: group "+p.target.Name+" has no backup schedule.")
	case was.Log && !next.Log:
		lines = append(lines, "Point-in-time recovery ends: group "+p.target.Name+" has no backup log.")
	case before > 0 && after > before && !next.Log:
		lines = append(lines, fmt.Sprintf("Backups will run every %s instead of every %s.", fleet.Period(after),
			fleet.Period(before)))
	}
	return lines
}

// weakerSettings describes the settings with which a master can lose more writes than before.
func weakerSettings(from, to masterFacts) (weaker []string) {
	const replicas, lag, skipsSync = "min-replicas-to-write", "min-replicas-max-lag", "no-appendfsync-on-rewrite"
	old, now := from.settings, to.settings
	check := func(name string, lower bool) {
		if lower {
			weaker = append(weaker, fmt.Sprintf("%s %q instead of %q", name, now[name], old[name]))
		}
	}
	switch {
	case now["appendonly"] == "no":
		check("appendonly", old["appendonly"] == "yes")
		check("save", savesLater(old["save"], now["save"]))
	case old["appendonly"] == "yes":
		syncs := []string{"no", "everysec", "always"}
		check("appendfsync", slices.Index(syncs, now["appendfsync"]) < slices.Index(syncs, old["appendfsync"]))
		check(skipsSync, old[skipsSync] == "no" && now[skipsSync] == "yes")
	}
	if from.number(replicas) > 0 && from.number(lag) > 0 { // 0 in either of them turns the limit off
		check(replicas, to.number(replicas) < from.number(replicas))
		check(lag, to.number(replicas) > 0 && (to.number(lag) == 0 || to.number(lag) > from.number(lag)))
	}
	return weaker
}

// savesLater reports whether some workload gets its snapshot later with the new value of save than with the old one.
func savesLater(old, now string) bool {
	return slices.ContainsFunc(savePoints(old), func(was savePoint) bool {
		return !slices.ContainsFunc(savePoints(now), func(is savePoint) bool {
			return is.seconds <= was.seconds && is.changes <= was.changes
		})
	})
}

type savePoint struct{ seconds, changes int }

func savePoints(save string) (points []savePoint) {
	for pair := range slices.Chunk(strings.Fields(save), 2) {
		seconds, _ := strconv.Atoi(pair[0])
		changes, _ := strconv.Atoi(pair[len(pair)-1])
		points = append(points, savePoint{seconds, changes})
	}
	return points
}
