package fleet

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// InstallApt makes the agent fetch a missing engine from the node's apt sources.
const InstallApt = "apt"

// EngineSpec is the engine that a spec requests.
type EngineSpec struct {
	// Name is one of `"redis"` or `"valkey"`. Default: `"redis"`.
	Name string `toml:"name" json:"name"`
	// Version is the quoted version with two or three components, such as `"8.0"` or `"8.0.2"`.
	// Default: the node's default binary.
	Version string `toml:"version" json:"version,omitempty"`
	// Install fetches a missing version automatically if set to `"apt"`. Requires `version`.
	Install string `toml:"install" json:"install,omitempty"`
}

// String returns a form such as "redis 8.0" or "redis". Equal strings select the same binary.
func (e EngineSpec) String() string { return strings.TrimSpace(e.Name + " " + e.Version) }

// EngineSpec returns the group's engine.
func (g GroupSpec) EngineSpec() EngineSpec {
	return EngineSpec{Name: g.Engine, Version: g.EngineVersion, Install: g.EngineInstall}
}

// WithEngine returns g with its engine set to e.
func (g GroupSpec) WithEngine(e EngineSpec) GroupSpec {
	g.Engine, g.EngineVersion, g.EngineInstall = e.Name, e.Version, e.Install
	return g
}

// EngineSpec returns the engine that the instance should run.
func (g *InstanceGoal) EngineSpec() EngineSpec {
	e := EngineSpec{Name: g.Engine, Version: g.EngineVersion}
	if g.Fetch.String() == e.String() {
		return g.Fetch
	}
	return e
}

// Accepts reports whether the given engine name and version satisfy e.
func (e EngineSpec) Accepts(name, version string) bool {
	return name == e.Name && (e.Version == "" || strings.HasPrefix(version+".", e.Version+"."))
}

// Upgrade is the change of a group's engine by a rollout.
type Upgrade struct {
	Engine EngineSpec `json:"engine"`
	// Sentinels lists the nodes whose sentinel is upgraded or being upgraded.
	Sentinels []string `json:"sentinels,omitempty"`
	// Announced is set once the point of no return was announced.
	Announced bool `json:"told,omitempty"`
}

// Engine returns the version that the node would start for e, or why it has none. The engines
// directory takes precedence over the default engine, since package upgrades do not change it.
func (r *Report) Engine(e EngineSpec) (version, problem string) {
	among := r.Engines
	if e.Version != "" {
		among = slices.Concat(r.OtherEngines, r.Engines)
	}
	for _, has := range among {
		if has.Problem == "" && e.Accepts(has.Name, has.Version) {
			return has.Version, ""
		}
		if e.Accepts(has.Name, has.Version) {
			problem = cmp.Or(problem, has.Problem)
		}
	}
	return "", cmp.Or(problem, e.String()+" is not installed")
}

// Lacks returns why the node cannot run e even after fetching it, or "" if it can.
func (r *Report) Lacks(e EngineSpec) string {
	if _, problem := r.Engine(e); e.Install == "" {
		return problem
	}
	return ""
}

// InstanceGoal returns the goal of the group's instance assigned to run on node, or nil.
func (st State) InstanceGoal(node, group string, kind Kind) *InstanceGoal {
	all := st.Goals[node].Instances
	i := slices.IndexFunc(all, func(g InstanceGoal) bool { return g.Group == group && g.Kind == kind && g.Assigned == Running })
	if i < 0 {
		return nil
	}
	return &all[i]
}

// RunningEngine returns the last reported engine of the group's server on node. Among several servers it
// prefers a master, since others must read its data.
func (st State) RunningEngine(node, group string) (e EngineReport, known bool) {
	r := st.Reports[node].Report
	for _, goal := range st.Goals[node].Instances {
		rep := r.Instance(goal.ID)
		runs := goal.Group == group && goal.Assigned == Running && rep != nil && rep.Redis != nil
		if runs && (!known || rep.Redis.Role == RoleMaster) {
			e, known = r.RunningEngine(goal), true
		}
	}
	return e, known
}

// RunningEngine returns the engine that goal's server is running. Version is empty if unknown.
func (r *Report) RunningEngine(goal InstanceGoal) EngineReport {
	e := EngineReport{Name: goal.Engine}
	if rep := r.Instance(goal.ID); rep != nil && rep.Redis != nil {
		e.Version = rep.Redis.Version
	}
	return e
}

// ForceNoReturn lets a failover pass the point of no return of an upgrade.
const ForceNoReturn = "no-return"

// NoReturn returns why moving the group's master would pass an upgrade's point of no return, or "".
func (st State) NoReturn(group, master string) string {
	old, known := st.RunningEngine(master, group)
	if s := st.Groups[group].Settings; !known || s == nil || s.Upgrade == nil || s.Rolling == nil {
		return ""
	}
	for _, node := range slices.Sorted(maps.Keys(st.Goals)) {
		if runs, known := st.RunningEngine(node, group); known && !old.Reads(runs) {
			return fmt.Sprintf("moving the master passes the upgrade's point of no return, because %s cannot read the data of %s on %s", old, runs, node)
		}
	}
	return ""
}

// Fetches returns e if agents should fetch it, and otherwise the zero value.
func (e EngineSpec) Fetches() EngineSpec {
	if e.Install == "" {
		return EngineSpec{}
	}
	return e
}

// OtherEngine reports whether the goal's engine settings differ from e.
func (g *InstanceGoal) OtherEngine(e EngineSpec) bool {
	return g.EngineSpec() != e || g.Fetch != e.Fetches()
}

// sharedFormat is the last RDB version common to Redis and Valkey.
const sharedFormat = 11

// dataFormats returns pairs of a series number and the RDB version that is written up to that series.
func dataFormats(name string) [][2]int {
	if name == EngineValkey {
		return [][2]int{{899, 11}, {901, 80}, {902, 81}}
	}
	return [][2]int{{602, 9}, {700, 10}, {702, 11}, {804, 12}, {806, 13}, {808, 14}, {810, 15}}
}

// DataFormat returns the RDB version that an engine writes, which is also the newest it reads. A
// series newer than the table gets a distinct number above all known ones.
func DataFormat(name, version string) int {
	series := SeriesNumber(version)
	for _, upTo := range dataFormats(name) {
		if series <= upTo[0] {
			return upTo[1]
		}
	}
	return series
}

// FileFormat converts the RDB version of a file to a number that can be compared with DataFormat.
func FileFormat(writer EngineReport, rdbVersion int) int {
	if known := dataFormats(writer.Name); rdbVersion <= known[len(known)-1][1] {
		return rdbVersion
	}
	return max(rdbVersion, DataFormat(writer.Name, writer.Version))
}

// SeriesNumber orders versions by their major and minor number: it returns 810 for "8.10.2", and 0 for a text that is not
// a version.
func SeriesNumber(version string) int {
	var major, minor int
	_, _ = fmt.Sscanf(version, "%d.%d", &major, &minor)
	return 100*major + minor
}

// Series strips the last number of a version: "7.0.15" becomes "7.0.".
func Series(version string) string { return version[:strings.LastIndexByte(version, '.')+1] }

// Reads reports whether e can load writer's data, from disk or in a full sync. Both need complete
// versions.
func (e EngineReport) Reads(writer EngineReport) bool {
	format := DataFormat(writer.Name, writer.Version)
	return DataFormat(e.Name, e.Version) >= format && (e.Name == writer.Name || format <= sharedFormat)
}

// String returns a form such as "redis 7.0.15".
func (e EngineReport) String() string { return e.Name + " " + e.Version }

var engineVersion = regexp.MustCompile(`^(0|[1-9][0-9]{0,2})\.(0|[1-9][0-9]?)(\.(0|[1-9][0-9]{0,2}))?$`)

func (v *validator) engine(path string, e EngineSpec) {
	v.oneOf(path, "engine", e.Name, Engines())
	switch {
	case e.Version == "" && e.Install != "":
		v.errorf(path+".install", `install requires a version, as in version = "8.0"`)
	case e.Version == "":
	case !engineVersion.MatchString(e.Version):
		v.errorf(path+".version", `%q is not a version with two or three components, such as "8.0" or "8.0.2"; the first two determine the data format`, e.Version)
	case SeriesNumber(e.Version) < 602:
		v.errorf(path+".version", "%s is too old; the minimum is 6.2", e.Version)
	}
	if e.Install != "" {
		v.oneOf(path+".install", "install method", e.Install, []string{InstallApt})
	}
}

// Valid reports whether a spec may request e.
func (e EngineSpec) Valid() bool {
	var v validator
	v.engine("engine", e)
	return len(v.errs) == 0
}
