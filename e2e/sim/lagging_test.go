package sim

import (
	"slices"
	"strings"
	"testing"
)

// TestHeldBack checks that the simulated operator acts only if status reports the master's data as
// lost and names the lagging replicas.
func TestHeldBack(t *testing.T) {
	const (
		down = "group main is down: redis-main-6379 on n3, the last master, is held"
		gone = " (its data is missing, and 10.0.0.1:6379 still has 22 keys: waiting for another server to become master)"
		old  = " (it was the master and has only snapshots; 10.0.0.1:6379 is ahead of the last snapshot: waiting for that replica to become master)"
		next = "; no replica can be promoted: bring back the last master or a replica that has its data"
		one  = " (n1 had not caught up, so promotion would lose the missing writes; to promote it anyway, run redis-cli CONFIG SET replica-priority 100 on it)."
		all  = " (n1, n2 and n4 had not caught up, so promotion would lose the missing writes; to promote the most advanced one anyway, run redis-cli CONFIG SET replica-priority 100 on all of them)."
	)
	for name, tc := range map[string]struct {
		says string
		want []string
	}{
		"its data is gone":           {down + gone + next + one, []string{"n1"}},
		"it never served":            {strings.Replace(down, "is down", "is starting", 1) + gone + next + one, []string{"n1"}},
		"and was elected for data":   {strings.Replace(down, "is down", "is verifying", 1) + " (its data is now missing: restore its data directory)" + next + one, []string{"n1"}},
		"several are kept back":      {down + gone + next + all, []string{"n1", "n2", "n4"}},
		"it has an old snapshot":     {down + old + next + one, []string{"n1"}},
		"it has its data":            {down + " (await-verdict)" + next + one, nil},
		"nobody is kept back":        {down + gone + next + ".", nil},
		"a replica can be promoted":  {down + gone + "; waiting for the sentinels to promote a replica.", nil},
		"another group":              {"group more is down: x" + gone + next + one, nil},
		"a group that serves poorly": {"group main is degraded: x" + gone + next + one, nil},
	} {
		if got, found := ineligibleReplicas(tc.says); found != (tc.want != nil) || !slices.Equal(got, tc.want) {
			t.Errorf("%s: %v %v, want %v", name, got, found, tc.want)
		}
	}
}
