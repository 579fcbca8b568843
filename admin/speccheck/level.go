package speccheck

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Level is the durability level of a group whose file names none.
type Level struct {
	Durability fleet.Durability
	// Origin says how the group got it. It is added to the errors that the level causes.
	Origin string
}

// Levels returns the level of each group of spec that is listed in unnamed, by name.
type Levels func(spec fleet.Spec, unnamed []string) (map[string]Level, error)

// parse is specfile.ParseSpec with the levels that o supplies.
func (o Options) parse(name string, text []byte) (fleet.Spec, []fleet.Problem, error) {
	spec, warnings, err := specfile.ParseSpec(name, text)
	if err != nil || o.Levels == nil {
		return spec, warnings, err
	}
	unnamed := specfile.OmittingDurability(text)
	if len(unnamed) == 0 {
		return spec, warnings, nil
	}
	levels, err := o.Levels(spec, unnamed)
	if err != nil {
		return spec, warnings, err
	}
	byGroup := map[string]fleet.Durability{}
	for group, level := range levels {
		byGroup[group] = level.Durability
	}
	withLevels, warnings, err := specfile.ParseSpecWithLevels(name, text, byGroup)
	if invalid, ok := errors.AsType[*specfile.Error](err); ok {
		for i, g := range spec.Groups {
			addOrigin(invalid.Problems, i, levels[g.Name].Origin)
		}
	}
	return withLevels, warnings, err
}

// addOrigin appends origin to the problems of the group with that index.
func addOrigin(problems []fleet.Problem, group int, origin string) {
	for n, p := range problems {
		if origin != "" && strings.HasPrefix(p.Path, fmt.Sprintf("group[%d]", group)) {
			problems[n].Message += ". " + origin
		}
	}
}

// ChooseLevel returns the level of a new group whose spec names none. startsProxies is set if the caller is about to
// start proxies for it. The choice must not depend on timing, so it is an error if the group's proxies are all down.
func ChooseLevel(now fleet.State, fleetName string, g fleet.GroupSpec, startsProxies bool) (fleet.LevelChoice, error) {
	fast := func(reason, otherwise string) (fleet.LevelChoice, error) {
		return fleet.LevelChoice{Group: g.Name, Durability: fleet.Fast, Reason: reason,
			Otherwise: "A failover can lose its last writes. " + otherwise}, nil
	}
	const remedy = `To keep them all, %s, and set durability = "synchronous".`
	switch {
	case g.Topology == fleet.Cluster:
		return fast("a cluster cannot be synchronous", `Only a group with topology = "sentinel" keeps them all.`)
	case g.Topology != fleet.Sentinel:
		return fast("it has no sentinels", fmt.Sprintf(remedy, `use topology = "sentinel"`))
	case len(g.Modules) > 0:
		return fast("it lists modules, whose writes a replica may be unable to run",
			fmt.Sprintf(remedy, "check that its modules support that level"))
	}
	if why := conflictWithSynchronous(now, fleetName, g); why != "" {
		return fast(why, fmt.Sprintf(remedy, "change that"))
	}
	switch running, down := specdiff.ProxiesFor(now, g.Name); {
	case startsProxies, len(running) > 0:
	case len(down) == 0:
		return fast("the fleet has no proxy for it", fmt.Sprintf(remedy, "start a proxy"))
	default:
		return fleet.LevelChoice{}, fmt.Errorf(`nothing was changed: the new group %s would get durability = "synchronous", which `+
			`needs a proxy, but none is running (down: %s); start one, remove those that are gone with redfleet proxy forget NAME, `+
			`or set durability = "fast"`, g.Name, strings.Join(down, ", "))
	}
	return fleet.LevelChoice{Group: g.Name, Durability: fleet.Synchronous, Reason: "its spec names no level and the fleet has a proxy",
		Otherwise: `Clients of the proxy lose no acknowledged write. For more speed or for a cache, set durability = "fast".`}, nil
}

// conflictWithSynchronous returns the first error, refusal or warning that the level would add to a group, or "".
func conflictWithSynchronous(now fleet.State, fleetName string, g fleet.GroupSpec) string {
	fast := g
	fast.Durability = fleet.Fast
	anyway := problemsOf(fleetName, fast)
	synchronous := g.WithLevel(fleet.Synchronous)
	for _, p := range problemsOf(fleetName, synchronous) {
		atFast := p // some messages name the level
		atFast.Message = strings.ReplaceAll(p.Message, strconv.Quote(string(fleet.Synchronous)), strconv.Quote(string(fleet.Fast)))
		if slices.Contains(anyway, p) || slices.Contains(anyway, atFast) {
			continue
		}
		cause, _, _ := strings.Cut(p.Message, "; ") // the rest is advice for a group that has the level
		if key := strings.TrimPrefix(p.Path, "group[0]."); key != "durability" {
			return "it sets " + key + " (" + cause + ")"
		}
		return cause
	}
	cause, _, _ := strings.Cut(specdiff.CannotBeSynchronous(now, synchronous), ": ")
	return cause
}

// problemsOf returns the errors and warnings of a group that depend on its level, and others.
func problemsOf(fleetName string, g fleet.GroupSpec) []fleet.Problem {
	warnings, errs := fleet.Spec{Fleet: fleet.FleetSpec{Name: fleetName}, Groups: []fleet.GroupSpec{g}}.Validate()
	return slices.Concat(errs, warnings, specfile.InGroup(0, durabilityWarnings(g)))
}
