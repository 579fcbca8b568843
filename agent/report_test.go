package agent

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

// TestWhyARunningServerDoesNotServe checks that the report includes the server's error message.
func TestWhyARunningServerDoesNotServe(t *testing.T) {
	t.Parallel()
	const busy = "INFO on n1:6379: BUSY Redis is busy running a script"
	g := fleet.InstanceGoal{ID: "redis-main-6379", Group: "main", GroupID: "group-1", Kind: fleet.KindRedis, Assigned: fleet.Running}
	up := converge.Instance{Identity: "group-1", Unit: fleet.UnitStatus{State: fleet.UnitActive}, Memory: converge.Memory{Started: true}}
	loading, foreign := up, up
	loading.Redis = &converge.Redis{Role: fleet.RoleMaster, Loading: true}
	foreign.Identity = "group-2"
	for name, c := range map[string]struct {
		seen observe.Seen
		want string
	}{
		"busy":                      {observe.Seen{Facts: up, Answer: busy}, busy},
		"loading":                   {observe.Seen{Facts: loading, Info: &redis.Info{Role: fleet.RoleMaster, Loading: true}}, "it is loading its data"},
		"another group's directory": {observe.Seen{Facts: foreign, Answer: busy}, ""},
	} {
		plan := converge.Plan(fleet.Goal{Instances: []fleet.InstanceGoal{g}}, converge.Facts{Instances: map[fleet.InstanceID]converge.Instance{g.ID: c.seen.Facts}})
		if c.want == "" {
			c.want = plan.Reasons[g.ID]
		}
		if r := (&agent{}).instanceReport(g, c.seen, plan); r.State != fleet.Held || r.Reason != c.want {
			t.Errorf("%s: %s, %q; want %q", name, r.State, r.Reason, c.want)
		}
	}
}

// TestCodeMatchesReason checks that a report has the code of the reason that it shows, and not of one that is hidden.
func TestCodeMatchesReason(t *testing.T) {
	g := fleet.InstanceGoal{ID: "redis-main-6379", Kind: fleet.KindRedis}
	plan := converge.Outcome{
		Reasons: map[fleet.InstanceID]string{g.ID: "planned"},
		Codes:   map[fleet.InstanceID]fleet.Code{g.ID: fleet.CodeCrashLoop},
	}
	timeout := fmt.Errorf("%w: %w", redis.ErrUnreachable, os.ErrDeadlineExceeded)
	refused := fmt.Errorf("%w: %w", redis.ErrUnreachable, syscall.ECONNREFUSED)
	running := converge.Instance{Identity: "a", Unit: fleet.UnitStatus{State: fleet.UnitActive}, Redis: &converge.Redis{}}
	for name, c := range map[string]struct {
		seen observe.Seen
		want message
	}{
		"planned":         {observe.Seen{}, message{"planned", fleet.CodeCrashLoop}},
		"timeout":         {observe.Seen{Err: timeout, Answer: "slow"}, message{"slow", fleet.CodeTimeout}},
		"refused":         {observe.Seen{Err: refused, Answer: "refused"}, message{text: "refused"}},
		"unreadable file": {observe.Seen{Facts: converge.Instance{Problem: "damaged"}}, message{text: "damaged"}},
		"running":         {observe.Seen{Facts: running}, message{}},
	} {
		if r := (&agent{}).instanceReport(g, c.seen, plan); (message{r.Reason, r.Code}) != c.want {
			t.Errorf("%s: %q with code %q, want %+v", name, r.Reason, r.Code, c.want)
		}
	}
}

// TestReportNamesTheRuleToOverride checks that status can show which rule `fence --force` needs.
func TestReportNamesTheRuleToOverride(t *testing.T) {
	g := fleet.InstanceGoal{ID: "redis-main-6379", Kind: fleet.KindRedis, Assigned: fleet.Running}
	for rule, named := range map[string]bool{"no-majority": true, "await-failover": false} {
		plan := converge.Outcome{Rules: map[fleet.InstanceID]string{g.ID: rule}, Reasons: map[fleet.InstanceID]string{g.ID: "why"}}
		if r := (&agent{}).instanceReport(g, observe.Seen{}, plan); strings.Contains(r.Reason, rule) != named {
			t.Errorf("%s: %q", rule, r.Reason)
		}
	}
}
