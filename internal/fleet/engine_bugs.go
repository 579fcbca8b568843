package fleet

import (
	"fmt"
	"slices"
)

// The names of the known engine bugs, as reports and group records store them.
const (
	BugLatePersist      = "late-hpersist"
	BugReusedID         = "reused-idmp"
	BugVectorUpdate     = "vadd-update"
	BugFieldExpiry      = "field-expiry"
	BugMemberExpiry     = "member-expiry"
	BugStreamReferences = "stream-references"
	BugStreamTrim       = "stream-trim"
	BugSortStore        = "sort-store"
)

// CodeReplaying is the InstanceReport.Code of a server whose files are being prepared for an engine with a known bug.
const CodeReplaying Code = "replaying"

// EngineBug is a known bug through which a replica differs from its master although their offsets are equal.
type EngineBug struct {
	Name string
	// Engine has the bug from the release Since on, and before the release Fixed if that is set. A bug has an entry for
	// each such range.
	Engine, Since, Fixed string
	// Commands describes what an application runs to meet the bug, and Effect what then happens to a replica.
	Commands, Effect string
	// Counted are the commands in INFO commandstats that show such use, on the master or on a replica.
	Counted []string
	// Family is set if these are all the commands of a feature. Most applications that run them never meet a bug.
	Family bool
	// Quiet is set if the bug needs rare options, which no statistic shows. The copies gate applies, but no command warns.
	Quiet bool
	// OnLoad is set if the engine also has the bug when it loads an AOF, but not when restore replays one.
	OnLoad bool
	// KeyType is the type of the keys that can differ, as TYPE returns it.
	KeyType string
	// Unaffected names the engines without the bug. Workaround is what clients can do instead.
	Unaffected, Workaround string
}

// EngineBugs returns the known bugs that make copies differ (hazards E7, E9 and E15 to E17).
func EngineBugs() []EngineBug {
	fields := EngineBug{
		Name: BugFieldExpiry, Family: true, KeyType: "hash",
		Commands:   "HEXPIRE or another command for the expiry of hash fields",
		Counted:    []string{"hexpire", "hexpireat", "hpexpire", "hpexpireat", "hsetex", "hgetex"},
		Effect:     "a write to a field that has just expired can leave a replica with other fields or without the key's expiry",
		Unaffected: "no engine with these commands is known to be free of such bugs",
		Workaround: "delete expiring fields one at a time, and set them without FNX or KEEPTTL",
	}
	members := EngineBug{
		Name: BugMemberExpiry, Family: true, KeyType: "set",
		Commands:   "SEXPIRE or another command for the expiry of set members",
		Counted:    []string{"sexpire", "sexpireat", "spexpire", "spexpireat", "spersist", "saddex"},
		Effect:     "a replica that receives a command after a member's old expiry can lose the member",
		Unaffected: "no engine with these commands is known to be free of such bugs",
		Workaround: "give members an expiry that is longer than a restart or a full sync takes",
	}
	sort := EngineBug{
		Name: BugSortStore, Family: true, Quiet: true, KeyType: "list",
		Commands: "SORT with STORE", Counted: []string{"sort"},
		Effect:     "a replica can store elements with equal weights in another order if the command has BY and ALPHA",
		Unaffected: "every tested engine has this bug",
		Workaround: "use unique weights",
	}
	return []EngineBug{{
		Name: BugLatePersist, Engine: EngineRedis, Since: "7.4", KeyType: "hash", OnLoad: true,
		Commands: "HPERSIST or HGETEX PERSIST", Counted: []string{"hpersist"}, // replicas receive both as HPERSIST
		Effect:     "a replica that receives the command after the field's old expiry loses the field",
		Unaffected: "Valkey 9.1 does not have this bug",
		Workaround: "remove a field's expiry by setting the field again with HSET",
	}, {
		Name: BugReusedID, Engine: EngineRedis, Since: "8.6", KeyType: "stream", OnLoad: true,
		Commands: "XADD with IDMP or IDMPAUTO", Counted: []string{"xadd"}, // only the stream shows which options were used
		Effect:     "a replica that has lagged drops an entry that reuses an expired idempotency ID",
		Unaffected: "Redis 8.4 and Valkey 9.1 have neither these options nor the bug",
		Workaround: "use each idempotency ID only once",
	}, {
		Name: BugVectorUpdate, Engine: EngineRedis, Since: "8.0", KeyType: "vectorset",
		Commands: "VADD", Counted: []string{"vadd"},
		Effect:     "replicas keep the old vector of an element that is added again",
		Unaffected: "no engine with vector sets is known to be free of this bug",
		Workaround: "send VREM and VADD in one transaction",
	}, {
		Name: BugStreamReferences, Engine: EngineRedis, Since: "8.2", Family: true, KeyType: "stream",
		Commands: "XDELEX or XACKDEL", Counted: []string{"xdelex", "xackdel"},
		Effect:     "a replica can keep an entry pending that the master has removed with DELREF",
		Unaffected: "Redis 8.0 and Valkey 9.1 have neither this option nor the bug",
		Workaround: "acknowledge entries with XACK",
	}, {
		// XADD has the same options, but they are of use only with a consumer group.
		Name: BugStreamTrim, Engine: EngineRedis, Since: "8.2", Family: true, Quiet: true, KeyType: "stream",
		Commands:   "commands that trim streams or use consumer groups",
		Counted:    []string{"xtrim", "xreadgroup", "xgroup|create"},
		Effect:     "a replica can keep entries that the master trims with DELREF or ACKED",
		Unaffected: "Redis 8.0 and Valkey 9.1 have neither these options nor the bug",
		Workaround: "trim streams without these options",
	},
		fields.in(EngineRedis, "7.4"), fields.in(EngineValkey, "9.0"),
		members.in(EngineRedis, "8.12"), members.in(EngineValkey, "10.0"),
		sort.in(EngineRedis, "6.2"), sort.in(EngineValkey, "7.2"),
	}
}

func (b EngineBug) in(engine, since string) EngineBug {
	b.Engine, b.Since = engine, since
	return b
}

// Affects reports whether e has the bug.
func (b EngineBug) Affects(e EngineReport) bool {
	return e.Name == b.Engine && !releasedBefore(e.Version, b.Since) && (b.Fixed == "" || releasedBefore(e.Version, b.Fixed))
}

func releasedBefore(version, other string) bool {
	var a, b [3]int // a missing number is 0
	_, _ = fmt.Sscanf(version, "%d.%d.%d", &a[0], &a[1], &a[2])
	_, _ = fmt.Sscanf(other, "%d.%d.%d", &b[0], &b[1], &b[2])
	return slices.Compare(a[:], b[:]) < 0
}

// String describes the bug in a group that has run its commands.
func (b EngineBug) String() string {
	releases := b.Since + " and later"
	if b.Fixed != "" {
		releases += " before " + b.Fixed
	}
	return fmt.Sprintf("clients have run %s, and on %s %s, %s (%s)", b.Commands, b.Engine, releases, b.Effect, b.Unaffected)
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

// EngineBugWarnings returns a warning for each of EngineBugsOf that is not Quiet.
func (st State) EngineBugWarnings(group string) (warnings []string) {
	for _, b := range st.EngineBugsOf(group) {
		if b.Quiet {
			continue
		}
		warnings = append(warnings, fmt.Sprintf("%s. To avoid it, %s. A planned switchover first compares the %s keys; "+
			"before you stop a master's unit, run: redfleet compare %s", b, b.Workaround, b.KeyType, group))
	}
	return warnings
}
