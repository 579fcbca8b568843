package fleet

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// InstallApt has an agent fetch an engine that its machine lacks from the sources of apt.
const InstallApt = "apt"

// EngineSpec is an engine as a spec asks for it.
type EngineSpec struct {
	Name string `toml:"name" json:"name"`
	// Version has two numbers or three. Without it the engine is the machine's own, whatever version that has.
	Version string `toml:"version" json:"version,omitempty"`
	// Install is InstallApt, or empty where the operator sees to it.
	Install string `toml:"install" json:"install,omitempty"`
}

// String is as in "redis 8.0", or "redis". Two with the same text run the same program.
func (e EngineSpec) String() string { return strings.TrimSpace(e.Name + " " + e.Version) }

// EngineSpec is the group's.
func (g GroupSpec) EngineSpec() EngineSpec {
	return EngineSpec{Name: g.Engine, Version: g.EngineVersion, Install: g.EngineInstall}
}

// WithEngine is the group with another one.
func (g GroupSpec) WithEngine(e EngineSpec) GroupSpec {
	g.Engine, g.EngineVersion, g.EngineInstall = e.Name, e.Version, e.Install
	return g
}

// EngineSpec is the one that the instance is to run.
func (g *InstanceGoal) EngineSpec() EngineSpec {
	e := EngineSpec{Name: g.Engine, Version: g.EngineVersion}
	if g.Fetch.String() == e.String() {
		return g.Fetch
	}
	return e
}

// Takes tells whether an engine of this name and version is what is asked for.
func (e EngineSpec) Takes(name, version string) bool {
	return name == e.Name && (e.Version == "" || strings.HasPrefix(version+".", e.Version+"."))
}

// Upgrade is the change of a group's engine by a rollout.
type Upgrade struct {
	Engine EngineSpec `json:"engine"`
	// Sentinels are the nodes whose sentinel has had its turn, or has it.
	Sentinels []string `json:"sentinels,omitempty"`
	// Told: the point of no return was announced.
	Told bool `json:"told,omitempty"`
}

// Engine is the version with which the node would start an instance of this engine, or why it would start none.
// One that lies beside the machine's own comes first, since no upgrade of packages changes it.
func (r *Report) Engine(e EngineSpec) (version, problem string) {
	among := r.Engines
	if e.Version != "" {
		among = slices.Concat(r.Beside, r.Engines)
	}
	for _, has := range among {
		if has.Problem == "" && e.Takes(has.Name, has.Version) {
			return has.Version, ""
		}
		if e.Takes(has.Name, has.Version) {
			problem = cmp.Or(problem, has.Problem)
		}
	}
	return "", cmp.Or(problem, e.String()+" is not installed")
}

// Lacks says why the node cannot run an engine, now or once its agent has fetched it; empty where it can.
func (r *Report) Lacks(e EngineSpec) string {
	if e.Version != "" && !r.TellsSettings() {
		return "its agent is of the first release, which knows no versions of an engine; upgrade it"
	}
	if _, problem := r.Engine(e); e.Install == "" {
		return problem
	}
	return ""
}

// InstanceGoal is the goal of a group's instance that is to run on a node; nil where there is none.
func (w World) InstanceGoal(node, group string, kind Kind) *InstanceGoal {
	all := w.Goals[node].Instances
	i := slices.IndexFunc(all, func(g InstanceGoal) bool { return g.Group == group && g.Kind == kind && g.Assigned == Running })
	if i < 0 {
		return nil
	}
	return &all[i]
}

// Runs is the engine with which a group's server on a node was last reported to run. Of several a master counts, since
// others have to read what that writes.
func (w World) Runs(node, group string) (e EngineReport, known bool) {
	r := w.Reports[node].Report
	for _, goal := range w.Goals[node].Instances {
		rep := r.Instance(goal.ID)
		if goal.Group == group && goal.Assigned == Running && rep != nil && rep.Redis != nil && (!known || rep.Redis.Role == RoleMaster) {
			e, known = r.Runs(goal), true
		}
	}
	return e, known
}

// Runs is the engine with which the server that has a goal runs; it has no version where that is not known.
func (r *Report) Runs(goal InstanceGoal) EngineReport {
	e := EngineReport{Name: goal.Engine}
	if rep := r.Instance(goal.ID); rep != nil && rep.Redis != nil {
		e.Version = rep.Redis.Version
	}
	return e
}

// ForceNoReturn lets a failover pass the point of no return of an upgrade.
const ForceNoReturn = "no-return"

// NoReturn says why a move of a group's master would pass the point of no return of its upgrade; empty where it would not.
func (w World) NoReturn(group, master string) string {
	old, known := w.Runs(master, group)
	if s := w.Groups[group].Settings; !known || s == nil || s.Upgrade == nil || s.Rolling == nil {
		return ""
	}
	for _, node := range slices.Sorted(maps.Keys(w.Goals)) {
		if runs, known := w.Runs(node, group); known && !old.Reads(runs) {
			return fmt.Sprintf("a move of its master passes the point of no return of its upgrade, since %s cannot read the data of %s on %s", old, runs, node)
		}
	}
	return ""
}

// Fetches is the engine where the agents are to fetch it, and else none.
func (e EngineSpec) Fetches() EngineSpec {
	if e.Install == "" {
		return EngineSpec{}
	}
	return e
}

// OtherEngine: the goal says something else of the engine than a spec does.
func (g *InstanceGoal) OtherEngine(e EngineSpec) bool {
	return g.EngineSpec() != e || g.Fetch != e.Fetches()
}

// sharedFormat is the last format of data that Redis and Valkey both know.
const sharedFormat = 11

// DataFormat is the version of the RDB format that an engine writes, and the newest that it reads. One that is newer
// than this table gets a number of its own above all others.
func DataFormat(name, version string) int {
	var major, minor int
	_, _ = fmt.Sscanf(version, "%d.%d", &major, &minor) // what is no version counts as the oldest
	formats := [][2]int{{602, 9}, {700, 10}, {702, 11}, {804, 12}, {806, 13}, {808, 14}}
	if name == EngineValkey {
		formats = [][2]int{{899, 11}, {901, 80}}
	}
	series := 100*major + minor
	for _, upTo := range formats {
		if series <= upTo[0] {
			return upTo[1]
		}
	}
	return series
}

// Series is a version without its last number: "7.0." of "7.0.15".
func Series(version string) string { return version[:strings.LastIndexByte(version, '.')+1] }

// Reads tells whether an engine can load the data of another one, from a disk or in a full sync. Both are given with
// their whole versions.
func (e EngineReport) Reads(writer EngineReport) bool {
	format := DataFormat(writer.Name, writer.Version)
	return DataFormat(e.Name, e.Version) >= format && (e.Name == writer.Name || format <= sharedFormat)
}

// String is as in "redis 7.0.15".
func (e EngineReport) String() string { return e.Name + " " + e.Version }

var engineVersion = regexp.MustCompile(`^(0|[1-9][0-9]{0,2})\.(0|[1-9][0-9]?)(\.(0|[1-9][0-9]{0,2}))?$`)

func (v *validator) engine(path string, e EngineSpec) {
	v.oneOf(path, "engine", e.Name, Engines())
	var major, minor int
	_, _ = fmt.Sscanf(e.Version, "%d.%d", &major, &minor) // the pattern has judged it
	switch {
	case e.Version == "" && e.Install != "":
		v.errorf(path+".install", `it does not say what to install; give the version too, as in version = "8.0"`)
	case e.Version == "":
	case !engineVersion.MatchString(e.Version):
		v.errorf(path+".version", `%q is no version of two or three numbers, as "8.0" or "8.0.2"; the format of the data goes with the first two`, e.Version)
	case 100*major+minor < 602:
		v.errorf(path+".version", "%s is too old; 6.2 is the least", e.Version)
	}
	if e.Install != "" {
		v.oneOf(path+".install", "way to install", e.Install, []string{InstallApt})
	}
}

// Valid: a spec may ask for it.
func (e EngineSpec) Valid() bool {
	var v validator
	v.engine("engine", e)
	return len(v.errs) == 0
}
