package specdiff

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/redis/engine"
)

// Validator validates configs with the engine of the given spec name.
type Validator func(ctx context.Context, name string, configs ...fleet.Directives) ([]engine.Verdict, error)

// EngineDefaults returns an engine's default settings.
type EngineDefaults func(ctx context.Context, name string) (map[string]string, error)

// Set is a change to a serving group's directives.
type Set struct {
	Group fleet.GroupSpec
	// Changes names each directive with its values before and after.
	Changes []Directive
	// Rolls is set if the change needs a rolling restart.
	Rolls bool
	// Upgrade is set if the engine changes too.
	Upgrade *Upgrade
	// Evicts, if set, is why the change can evict keys immediately.
	Evicts string

	was fleet.Directives
	// forms is set if the group never served, so a real difference recreates it.
	forms bool
	// restated is set if the stored spec differs from the goals.
	restated bool
}

// Directive is a changed directive, as normalized by the engine. An empty value means the default.
type Directive struct {
	Name, From, To string
	// Live is set if no restart is needed.
	Live bool
}

// String formats both values.
func (d Directive) String() string {
	text := d.Name + " " + cmp.Or(withUnit(d.Name, d.To), "reset to default")
	if d.Name == fleet.LoadModule {
		text = "modules " + cmp.Or(d.To, "none")
	}
	if d.From != "" {
		text += ", was " + withUnit(d.Name, d.From)
	}
	return text
}

// sizeDirective matches the directives whose value is a number of bytes.
var sizeDirective = regexp.MustCompile(
	`^(maxmemory(-clients)?|repl-backlog-size|auto-aof-rewrite-min-size|proto-max-bulk-len|client-query-buffer-limit|.*-bytes)$`)

// withUnit adds units to the sizes in a directive's value, which the engine reports in bytes.
func withUnit(directive, value string) string {
	if sizeDirective.MatchString(directive) {
		return exactSize(value)
	}
	if directive != "client-output-buffer-limit" {
		return value
	}
	words := strings.Fields(strings.ReplaceAll(value, "slave", "replica"))
	for limit := words; len(limit) >= 4; limit = limit[4:] { // class, hard limit, soft limit, seconds
		limit[1], limit[2] = exactSize(limit[1]), exactSize(limit[2])
	}
	return strings.Join(words, " ")
}

// exactSize formats a size with the largest unit that keeps it exact.
func exactSize(value string) string {
	size, isSize := redisconf.Size(value)
	if !isSize || size == 0 {
		return value
	}
	for _, unit := range []string{"gb", "g", "mb", "m", "kb"} {
		if one, _ := redisconf.Size("1" + unit); size%one == 0 {
			return fmt.Sprintf("%d%s", size/one, unit)
		}
	}
	return value
}

// onlySettings reports whether the specs differ only in settings, including durability.
func onlySettings(old, next fleet.GroupSpec) bool {
	return len(Differences(old.WithSettingsOf(next), next)) == 0
}

// ValidateSettings uses each group's engine to classify differing directives as equivalent, a live
// change or a rollout. Any change to a group with an open rollout also needs a rollout.
func (p *Plan) ValidateSettings(ctx context.Context, state fleet.State, validator Validator, usual EngineDefaults) {
	for i := range p.Set {
		s := &p.Set[i]
		s.withChosenMemory(state)
		s.was, s.Upgrade = redisconf.WithoutAliases(s.was), upgradeOf(state, s.Group)
	}
	parts, results := state.Parts(), validateSets(ctx, validator, p.Set)
	for i, s := range p.Set {
		verdicts, err := results[i].verdicts, results[i].err
		if s.forms {
			p.validateForming(state, s, verdicts, err)
			continue
		}
		if err != nil {
			p.refuse(s.Group.Name, fmt.Sprintf("its settings differ, and only %s can tell whether they can change at runtime, "+
				"but it could not be queried: %v", s.Group.Engine, err))
			continue
		}
		own, adopted := parts.Of(s.Group.Name), state.Groups[s.Group.Name].Adopted != nil
		var refused []string
		s.Changes, refused = compareSettings(verdicts[0], verdicts[1], adopted, nil)
		if (len(refused) > 0 || needsStart(s.Changes)) && !adopted { // a value may equal the default
			if values, err := usual(ctx, s.Group.EngineSpec().String()); err == nil {
				s.Changes, refused = compareSettings(verdicts[0], verdicts[1], adopted, values)
			}
		}
		s.nameLevel(p.stored)
		s.Changes = append(s.Changes, nodeTimeout(state, s.Group)...)
		s.Rolls = needsStart(s.Changes) || s.Upgrade != nil || state.InRollout(s.Group.Name)
		if s.Rolls {
			refused = slices.Concat(refused, s.cannotRoll(state, own), s.cannotUpgrade(state))
		}
		switch why := cmp.Or(strings.Join(refused, "; "), whyTooLarge(state, s.was, s.Group), CannotKeepMemory(own, s.Group)); {
		case len(refused) == 0 && len(s.Changes) == 0 && !s.Rolls && !slices.Contains(p.Again, s.Group.Name):
			p.Keep = append(p.Keep, s.Group)
			continue
		case why != "":
			p.refuse(s.Group.Name, why)
			continue
		}
		s.Evicts = cmp.Or(evicts(own, s.Group.Name, valueOf(verdicts[0], "maxmemory"), valueOf(verdicts[1], "maxmemory")),
			evictsFull(own, s.Group.Name, valueOf(verdicts[1], "maxmemory-policy")))
		p.validated = append(p.validated, s)
	}
	p.Set, p.validated = p.validated, nil
	p.refuseNewBeyondMemory(state)
}

// validation holds the verdicts on a group's directives before and after a change.
type validation struct {
	verdicts []engine.Verdict
	err      error
}

// validateSets validates the directives of all sets, with one query per engine. It skips a set in which only the
// engine changes, because the operator's host need not have that engine.
func validateSets(ctx context.Context, validator Validator, sets []Set) []validation {
	out, byEngine := make([]validation, len(sets)), map[string][]int{}
	for i, s := range sets {
		if name := s.Group.EngineSpec().String(); s.Upgrade == nil || !s.was.Equal(s.Group.WithDurability()) {
			byEngine[name] = append(byEngine[name], i)
		} else {
			out[i].verdicts = make([]engine.Verdict, 2)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byEngine)) {
		var configs []fleet.Directives
		for _, i := range byEngine[name] {
			configs = append(configs, sets[i].was, sets[i].Group.WithDurability())
		}
		verdicts, err := validator(ctx, name, configs...)
		for n, i := range byEngine[name] {
			switch {
			case err == nil: // the spec check has just accepted the new directives
				out[i] = validation{verdicts[2*n : 2*n+2], rejectedDirective(verdicts[2*n+1], configs[2*n+1])}
			case len(configs) > 2 && ctx.Err() == nil: // the failure may concern only one group
				out[i] = validateSets(ctx, validator, sets[i:i+1])[0]
			default:
				out[i].err = err
			}
		}
	}
	return out
}

// validateForming recreates a forming group unless the engine confirms that its directives are
// equivalent.
func (p *Plan) validateForming(state fleet.State, s Set, verdicts []engine.Verdict, err error) {
	if err == nil && rejectedDirective(verdicts[0], s.was) == nil && len(nodeTimeout(state, s.Group)) == 0 {
		if changes, refused := compareSettings(verdicts[0], verdicts[1], false, nil); len(changes)+len(refused) == 0 {
			p.Keep, p.Restated = append(p.Keep, s.Group), p.Restated || s.restated
			return
		}
	}
	p.recreate(state, s.Group)
	p.Missing = append(p.Missing, missing([]fleet.GroupSpec{s.Group}, state)...)
	slices.Sort(p.Missing)
	p.Missing = slices.Compact(p.Missing)
}

// rejectedDirective returns an error for a rejected directive, which a comparison would miss.
func rejectedDirective(v engine.Verdict, config fleet.Directives) error {
	for _, name := range config.Names() {
		if v.Refused(name) {
			return fmt.Errorf("the engine now rejects %s", name)
		}
	}
	return nil
}

// compareSettings compares normalized names and values. A removed directive reverts to its default,
// except on adopted servers, which keep their own values. usual holds the engine's defaults.
func compareSettings(was, is engine.Verdict, adopted bool, usual map[string]string) (changes []Directive, refused []string) {
	before, after := map[string]engine.Setting{}, map[string]engine.Setting{}
	for _, s := range was.Settings {
		before[s.Name] = s
	}
	for _, name := range slices.Sorted(maps.Keys(is.Settings)) {
		s := is.Settings[name]
		if _, twice := after[s.Name]; twice {
			refused = append(refused, fmt.Sprintf("%s and %s are the same directive; keep one of them", is.Twin(name), name))
		}
		after[s.Name] = s
	}
	names := maps.Clone(before)
	maps.Copy(names, after)
	for _, name := range slices.Sorted(maps.Keys(names)) {
		old, had := before[name]
		now, has := after[name]
		usualValue, known := usual[name]
		switch {
		case known && had != has && old.Value+now.Value == usualValue:
		case had && has && old.Value == now.Value, ignored(old) && ignored(now):
		case !has && (adopted && !old.OfModule && !onlyOfSynchronous(before, name) || ofSeveralLines(name)):
			refused = append(refused, fmt.Sprintf("%s was removed from config, but there is no default to revert to; set a value explicitly (it was %s)",
				name, withUnit(name, quoted(old.Value))))
		case !has:
			changes = append(changes, Directive{Name: name, From: quoted(old.Value), Live: old.Live})
		case had:
			changes = append(changes, Directive{Name: name, From: quoted(old.Value), To: quoted(now.Value), Live: now.Live})
		default:
			changes = append(changes, Directive{Name: name, To: quoted(now.Value), Live: now.Live})
		}
	}
	return changes, refused
}

// ofSeveralLines reports whether a directive's default has several values or depends on maxmemory.
func ofSeveralLines(name string) bool {
	return slices.Contains([]string{"save", "client-output-buffer-limit", "repl-backlog-size"}, redisconf.Canonical(name))
}

// ignored reports whether a directive is absent or a no-op, like lua-replicate-commands.
func ignored(s engine.Setting) bool { return s.Value == "" && !s.Live }

func quoted(value string) string {
	return cmp.Or(value, `""`)
}

func valueOf(v engine.Verdict, name string) string {
	for _, s := range v.Settings {
		if s.Name == name {
			return s.Value
		}
	}
	return ""
}

// evictsFull returns a warning if policy would make a master that is out of memory start evicting.
func evictsFull(state fleet.State, group, policy string) string {
	if policy == "" || policy == "noeviction" {
		return ""
	}
	for _, node := range slices.Sorted(maps.Keys(state.Reports)) {
		for _, i := range state.Reports[node].Report.Instances {
			if i.Group == group && i.Redis != nil && i.Redis.Full != nil {
				return fmt.Sprintf("the master on %s is out of memory, and with maxmemory-policy %s it will evict keys on the next command", node, policy)
			}
		}
	}
	return ""
}

// evicts returns a warning if the change lowers maxmemory or reverts a manual change of it.
func evicts(state fleet.State, group, was, will string) string {
	if redisconf.LessMemory(was, will) {
		return "maxmemory is reduced: depending on maxmemory-policy, data above the limit is evicted immediately or writes are refused"
	}
	if n, ok := redisconf.Size(will); !ok || n == 0 {
		return ""
	}
	for _, node := range slices.Sorted(maps.Keys(state.Reports)) {
		for _, i := range state.Reports[node].Report.Instances {
			if i.Group == group && i.Redis != nil && slices.Contains(i.Redis.Drift, "maxmemory") {
				return fmt.Sprintf("maxmemory was changed manually on %s; this sets it to %s, so data above the limit is evicted "+
					"immediately or writes are refused", node, will)
			}
		}
	}
	return ""
}
