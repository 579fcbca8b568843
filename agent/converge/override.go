package converge

import (
	"time"

	"github.com/redfleet/redfleet/internal/ha/fence"
)

// OverrideFor is how long an override stays valid if the command that set it is killed before it can remove it.
const OverrideFor = time.Minute

// Overridable lists the rules that an operator can override.
func Overridable() []string {
	return []string{fence.RuleNoMajority, RuleSyncLoop, fence.RuleAwaitNewest, fence.RuleNoData}
}

// Allows reports whether the override is for this rule and has not expired.
func (o Override) Allows(rule string, now time.Time) bool {
	return o.Rule == rule && within(now, o.At, OverrideFor)
}
