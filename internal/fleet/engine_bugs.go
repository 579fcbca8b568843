package fleet

import (
	"fmt"
	"slices"
)

// The names of the known engine bugs, as reports and group records store them.
const (
	BugLatePersist  = "late-hpersist"
	BugReusedID     = "reused-idmp"
	BugVectorUpdate = "vadd-update"
)

// EngineBug is a known bug through which a replica differs from its master although their offsets are equal.
type EngineBug struct {
	Name string
	// Engine has the bug from the release series Since on. No later series is known to have fixed it.
	Engine, Since string
	// Commands describes what an application runs to meet the bug, and Effect what then happens to a replica.
	Commands, Effect string
	// Counted is the command in INFO commandstats that shows such use, on the master or on a replica.
	Counted string
	// KeyType is the type of the keys that can differ, as TYPE returns it.
	KeyType string
	// Unaffected names the engines without the bug. Workaround is what clients can do instead.
	Unaffected, Workaround string
}

// EngineBugs returns the known bugs that make copies differ (hazards E7 and E9).
func EngineBugs() []EngineBug {
	return []EngineBug{{
		Name: BugLatePersist, Engine: EngineRedis, Since: "7.4", KeyType: "hash",
		Commands: "HPERSIST or HGETEX PERSIST", Counted: "hpersist", // replicas receive both as HPERSIST
		Effect:     "a replica that receives the command after the field's old expiry loses the field",
		Unaffected: "Valkey 9.1 does not have this bug",
		Workaround: "remove a field's expiry by setting the field again with HSET",
	}, {
		Name: BugReusedID, Engine: EngineRedis, Since: "8.6", KeyType: "stream",
		Commands: "XADD with IDMP or IDMPAUTO", Counted: "xadd", // only the stream shows which options were used
		Effect:     "a replica that has lagged drops an entry that reuses an expired idempotency ID",
		Unaffected: "Redis 8.4 and Valkey 9.1 have neither these options nor the bug",
		Workaround: "use each idempotency ID only once",
	}, {
		Name: BugVectorUpdate, Engine: EngineRedis, Since: "8.0", KeyType: "vectorset",
		Commands: "VADD", Counted: "vadd",
		Effect:     "replicas keep the old vector of an element that is added again",
		Unaffected: "no engine with vector sets is known to be free of this bug",
		Workaround: "send VREM and VADD in one transaction",
	}}
}

// Affects reports whether e has the bug.
func (b EngineBug) Affects(e EngineReport) bool {
	return e.Name == b.Engine && SeriesNumber(e.Version) >= SeriesNumber(b.Since)
}

// String describes the bug in a group that has run its commands.
func (b EngineBug) String() string {
	return fmt.Sprintf("clients have run %s, and on %s %s and later, %s (%s)", b.Commands, b.Engine, b.Since, b.Effect, b.Unaffected)
}

// SeenEngineBugs returns the sorted names of the bugs whose commands a group has run, by its record and the reports.
func (st State) SeenEngineBugs(rec Group) []string {
	names := slices.Clone(rec.EngineBugs)
	for _, r := range st.Reports {
		for i := range r.Report.Instances {
			if in := &r.Report.Instances[i]; in.GroupID == rec.ID && in.Redis != nil {
				names = append(names, in.Redis.EngineBugs...)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// EngineBugsOf returns the bugs whose commands a group has run, and that at least one of its running servers has.
func (st State) EngineBugsOf(group string) []EngineBug {
	seen := st.SeenEngineBugs(st.Groups[group])
	if len(seen) == 0 {
		return nil
	}
	var engines []EngineReport
	for node, goal := range st.Goals {
		report := st.Reports[node].Report
		for _, g := range goal.Instances {
			if g.Group == group && g.Kind == KindRedis && g.Assigned == Running {
				engines = append(engines, report.RunningEngine(g))
			}
		}
	}
	return slices.DeleteFunc(EngineBugs(), func(b EngineBug) bool {
		return !slices.Contains(seen, b.Name) || !slices.ContainsFunc(engines, b.Affects)
	})
}

// EngineBugWarnings returns a warning for each of EngineBugsOf.
func (st State) EngineBugWarnings(group string) (warnings []string) {
	for _, b := range st.EngineBugsOf(group) {
		warnings = append(warnings, fmt.Sprintf("%s. To avoid it, %s. A rolling restart compares the %s keys before it "+
			"moves a master; before any other switchover, run: redfleet compare %s", b, b.Workaround, b.KeyType, group))
	}
	return warnings
}
