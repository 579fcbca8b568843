// Package distro handles the distribution's Redis and Valkey units (hazard E2). Packages start
// redis-server, redis-sentinel, valkey-server and valkey-sentinel at every installation and
// upgrade, on ports that redfleet needs.
//
// A unit with no keys, clients or data files is stopped and masked. A unit in use is never stopped
// (promise data-wins); its port is reported as unavailable, with advice. Watcher reports such units for `redfleet adopt`.
package distro

import (
	"context"
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/systemd"
)

// Verdict is the action to take on a unit.
type Verdict string

// The verdicts.
const (
	// Leave means that the unit is neither running nor enabled.
	Leave Verdict = "leave"
	// TakeOut means that the unit is unused, and can be stopped and masked.
	TakeOut Verdict = "take-out"
	// Refuse means that the unit may be in use, so its ports are unavailable.
	Refuse Verdict = "refuse"
)

// Finding is the result of inspecting one unit.
type Finding struct {
	Unit string
	// Ports are the unit's configured ports.
	Ports   []int
	Verdict Verdict
	// Found describes the finding, and Do the recommended action, if any.
	Found, Do string

	unit  systemd.Unit
	dir   string
	names rdb.Names
	// clients is the prefix of a sentinel's client names.
	clients string
}

// packagedPatterns returns globs for the distribution's units, including instances of Debian's templates
// such as redis-server@second.service.
func packagedPatterns() []string {
	var out []string
	for _, engine := range []string{"redis", "valkey"} {
		for _, what := range []string{"-sentinel", "-server"} { // the sentinel is a client of the server
			out = append(out, engine+what+".service", engine+what+"@*.service")
		}
	}
	return out
}

// Survey inspects the distribution's units without changing them. It needs root to read their
// configuration and data, and queries running servers with their configured passwords. It returns
// an error only if the systemd query fails.
func Survey(ctx context.Context) ([]Finding, error) {
	var findings []Finding
	err := forEachFinding(ctx, func(f Finding) error {
		findings = append(findings, f)
		return nil
	})
	return findings, err
}

// forEachFinding calls do with each unit's finding. Sentinels come first, so that an unused sentinel does not
// count as a client of its example master.
func forEachFinding(ctx context.Context, do func(Finding) error) error {
	var unused []string
	for _, pattern := range packagedPatterns() {
		units, err := systemd.Units(ctx, pattern)
		if err != nil {
			return err
		}
		for _, u := range units {
			f := classify(gather(ctx, u, unused))
			if f.Verdict == TakeOut && f.clients != "" {
				unused = append(unused, f.clients)
			}
			if err := do(f); err != nil {
				return err
			}
		}
	}
	return nil
}

// LabelTakeOut is the effect of stopping and masking a unit, or undoing that.
const LabelTakeOut effect.Label = "agent: take a unit of the distribution out of service"

// Clear stops and masks the distribution's unused units, except the adopted units in keep, and
// calls tell for each. Survey reports the units in use. The agent calls Clear before installing a new
// instance.
func Clear(ctx context.Context, effects effect.Runner, keep []string, report func(string)) error {
	return forEachFinding(ctx, func(f Finding) error {
		if f.Verdict != TakeOut || slices.Contains(keep, f.Unit) {
			return nil
		}
		return disableUnit(ctx, f, effects, report)
	})
}

// disableUnit stops and masks a unit. It restores the unit if the shutdown saved keys written since the
// inspection.
func disableUnit(ctx context.Context, f Finding, effects effect.Runner, report func(string)) error {
	err := effects.Do(ctx, LabelTakeOut, func(ctx context.Context) error { return systemd.TakeOut(ctx, f.Unit) })
	if err != nil {
		return fmt.Errorf("cannot stop and mask the distribution's unit: %w", err)
	}
	if held := dataIn(f.dir, f.names); held != "" {
		err := effects.Do(ctx, LabelTakeOut, func(ctx context.Context) error { return systemd.PutBack(ctx, f.unit) })
		if err != nil {
			return fmt.Errorf("the distribution's %s was stopped, but %s now, and restarting it failed: %w; run systemctl unmask %s and start it",
				f.Unit, held, err, escape.Shell(f.Unit))
		}
		return nil // the next inspection reports it as in use
	}
	report(fmt.Sprintf("the distribution's %s was stopped and masked: %s, and redfleet runs its own instances; to restore it: systemctl unmask %s",
		f.Unit, f.Found, escape.Shell(f.Unit)))
	return nil
}

// refuse returns f marked as in use.
func (f Finding) refuse(found string) Finding {
	f.Verdict, f.Found = Refuse, found
	f.Do = "redfleet leaves it unchanged: take it over with redfleet adopt while it runs, or give a new group another port"
	return f
}
