package preflight

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine"
)

// engineFact is the result of locating a required engine.
type engineFact struct {
	name string
	// version is the required version, or empty for any.
	version string
	found   engine.Engine
	err     error
}

func gatherEngines(ctx context.Context, in *Input) ([]engineFact, error) {
	paths := in.Config.EnginePaths()
	var facts []engineFact
	for _, want := range in.wantedEngines() {
		name, version, _ := strings.Cut(want, " ")
		spec := fleet.EngineSpec{Name: name, Version: version}
		found, err := engine.FindVersion(ctx, engine.Find, spec, paths.EnginesDir, paths.Server(name))
		facts = append(facts, engineFact{name: name, version: version, found: found, err: err})
	}
	return facts, nil
}

// wantedEngines returns the plan's engines, or all supported engines if the plan is empty.
func (in *Input) wantedEngines() []string {
	names := map[string]bool{}
	for _, i := range in.Plan.Instances {
		names[fleet.EngineSpec{Name: i.Engine, Version: i.Version}.String()] = true
	}
	if len(names) == 0 {
		return fleet.Engines()
	}
	return slices.Sorted(maps.Keys(names))
}

func checkEngines(in *Input, facts []engineFact) Finding {
	var good, bad []string
	do, missing := "", 0
	for _, f := range facts {
		if f.err == nil {
			good = append(good, fmt.Sprintf("%s at %s", f.found, f.found.Server))
			continue
		}
		if errors.Is(f.err, engine.ErrMissing) {
			missing++
		}
		bad = append(bad, f.err.Error())
		do = "install " + f.name + " 6.2 or later: apt-get install " + f.name + "-server"
		if f.version != "" {
			do = fmt.Sprintf("install %s %s at that path, or set install = %q in the group's engine and wait for apt", f.name, f.version, fleet.InstallApt)
		}
	}
	anyWillDo := len(in.Plan.Instances) == 0
	switch {
	case anyWillDo && len(good) > 0 && missing == len(bad):
		return ok("%s", strings.Join(good, ", "))
	case anyWillDo && len(good) == 0 && missing == len(bad):
		return fail("apt-get install redis-server, or valkey-server", "neither redis-server nor valkey-server is installed")
	case len(bad) > 0:
		return fail(do, "%s", strings.Join(bad, "; "))
	}
	if other := in.otherVersions(facts); other != "" {
		return warn("upgrade all nodes of a group to the same version, replicas first: an older engine cannot load a newer master's data",
			"%s here; %s", strings.Join(good, ", "), other)
	}
	return ok("%s", strings.Join(good, ", "))
}

// otherVersions lists the peers whose engine has a different minor version (hazard D7).
func (in *Input) otherVersions(facts []engineFact) string {
	if in.State == nil {
		return ""
	}
	var other []string
	for _, node := range in.peerNodes() {
		for _, e := range in.State.Reports[node].Report.Engines {
			for _, f := range facts {
				if f.name == e.Name && f.version == "" && e.Problem == "" &&
					fleet.SeriesNumber(e.Version) != fleet.SeriesNumber(f.found.Version.String()) {
					other = append(other, fmt.Sprintf("%s has %s %s", node, e.Name, e.Version))
				}
			}
		}
	}
	return strings.Join(other, ", ")
}

// peerNodes returns the sorted names of the plan's peers.
func (in *Input) peerNodes() []string {
	names := map[string]bool{}
	for _, p := range in.Plan.Peers {
		names[p.Node] = true
	}
	return slices.Sorted(maps.Keys(names))
}
