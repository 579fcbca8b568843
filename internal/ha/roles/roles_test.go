package roles

import (
	"context"
	"errors"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestOwnerOf(t *testing.T) {
	t.Parallel()
	monitor, seed, cluster := &fleet.Monitor{}, &fleet.Seed{}, &fleet.ClusterGoal{}
	for name, c := range map[string]struct {
		goal     fleet.InstanceGoal
		detached bool
		want     Owner
	}{
		"a forming group":           {fleet.InstanceGoal{Monitor: monitor, Seed: seed}, false, Election},
		"a serving group":           {fleet.InstanceGoal{Monitor: monitor}, false, Sentinel},
		"a synchronous group":       {fleet.InstanceGoal{Monitor: monitor, Synchronous: 1}, false, InSyncSet},
		"a forming cluster":         {fleet.InstanceGoal{Cluster: cluster, Seed: seed}, false, Cluster},
		"a serving cluster":         {fleet.InstanceGoal{Cluster: cluster}, false, Cluster},
		"forming without sentinels": {fleet.InstanceGoal{Seed: seed}, false, Election},
		"serving without sentinels": {fleet.InstanceGoal{}, false, Fixed},
		"a standby group":           {fleet.InstanceGoal{Monitor: monitor}, true, Standby},
		"a standby cluster":         {fleet.InstanceGoal{Cluster: cluster}, true, Standby},
		"fenced while forming":      {fleet.InstanceGoal{Monitor: monitor, Seed: seed}, true, Standby},
		"synchronous, and detached": {fleet.InstanceGoal{Monitor: monitor, Synchronous: 1}, true, InSyncSet},
	} {
		if got := OwnerOf(&c.goal, c.detached); got != c.want {
			t.Errorf("%s: owner %06b, want %06b", name, got, c.want)
		}
	}
}

func TestGuard(t *testing.T) {
	t.Parallel()
	changed := errors.New("the change ran")
	for owner, want := range map[Owner]error{Sentinel: changed, InSyncSet: ErrRefused, 0: ErrRefused} {
		err := owner.Guard(Evidence, func(context.Context) error { return changed })(t.Context())
		if !errors.Is(err, want) {
			t.Errorf("owner %06b: %v, want %v", owner, err, want)
		}
	}
}

// TestManualShowsTheMechanisms compares every cell of the table in the internals with Allows.
func TestManualShowsTheMechanisms(t *testing.T) {
	t.Parallel()
	const header = "| Mechanism | Election | Sentinel | In-sync set | Cluster | Standby | Fixed |\n"
	owners := []Owner{Election, Sentinel, InSyncSet, Cluster, Standby, Fixed}
	rows := map[string]Mechanism{
		"Fence": Fence, "Sentinel failover": SentinelFailover, "Newest copy": NewestCopy, "Evidence": Evidence,
		"Lost node": LostNode, "Failover repair": FailoverRepair, "Realignment": Realignment, "Switchover": Switchover,
		"Takeover": Takeover, "Handback": Handback, "Cluster repair": ClusterRepair, "Site change": SiteChange,
		"Address change": AddressChange,
	}
	source, err := os.ReadFile("roles.go")
	errtest.Must(t, err)
	if declared := len(regexp.MustCompile(`= \^?Mechanism\(`).FindAll(source, -1)); declared != len(rows) {
		t.Errorf("roles.go declares %d mechanisms, but the table has %d", declared, len(rows))
	}
	page, err := os.ReadFile("../../../docs/internals/failover.md")
	errtest.Must(t, err)
	_, table, _ := strings.Cut(string(page), header)
	for name, m := range rows {
		want := ""
		for _, o := range owners {
			want += map[bool]string{true: "| ✓ ", false: "| "}[o.Allows(m)]
		}
		row := regexp.MustCompile(`(?m)^\| \[?` + name + `\b[^|]*(.*)\|$`).FindStringSubmatch(table)
		if row == nil || row[1] != want {
			t.Errorf("the row of %s is %q, want the cells %s|", name, row, want)
		}
	}
}
