package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation/repair"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
)

// ClusterRepairRequest is the request of [ClusterRepair].
type ClusterRepairRequest struct {
	Group   string   `arg:"group"`
	Promote []string `flag:"promote,csv" help:"promote the replica at <NODE:PORT> without an election; repeatable"`
	GiveUp  []int    `flag:"give-up" help:"abandon a <SHARD> with no remaining copy, and assign its slots, empty, to the others; repeatable"`
	Keep    *int     `flag:"keep" help:"<SHARD> whose values are kept if two masters have the same keys, or whose misplaced keys are moved"`
	Forget  []string `flag:"forget,csv" help:"<ID> or ID prefix of an instance that is not a member of the group; repeatable"`
	admin.Confirmation
	admin.Waiting `wait.default:"true" wait.help:"wait for the result" timeout.default:"5m" timeout.help:"how long to wait for the repair"`
}

// Prompts reports whether the request needs an answer.
func (r ClusterRepairRequest) Prompts() bool { return !r.Yes && r.chooses() }

func (r ClusterRepairRequest) chooses() bool {
	return len(r.Promote)+len(r.GiveUp)+len(r.Forget) > 0 || r.Keep != nil
}

// RepairResult is the JSON output of cluster repair.
type RepairResult struct {
	Fleet string `json:"fleet"`
	Group string `json:"group"`
	// Repaired and Left list the repaired and the remaining problems.
	Repaired []repair.Finding `json:"mended"`
	Left     []repair.Finding `json:"left"`
	// Operation is the operation ID with `--wait=false`. The two lists are then empty.
	Operation string `json:"operation,omitempty"`
	// Checked is true if the coordinator examined the cluster to the end.
	Checked bool `json:"-"`
}

// ClusterRepair makes the repairs that cannot lose data, and then those that the request chooses.
func ClusterRepair(ctx context.Context, c *admin.Client, r ClusterRepairRequest, ui admin.UI) (_ *RepairResult, err error) {
	s := c.Begin("cluster repair", ui)
	defer s.End(&err)
	switch {
	case r.Timeout < time.Second:
		return nil, admin.Usagef("--timeout is %s; use 1s or more, such as 5m", r.Timeout)
	case !r.Wait && r.chooses():
		return nil, admin.Usagef("options that can lose data depend on the result of the safe repairs; omit --wait=false")
	}
	state, err := s.Load(ctx)
	if err = cmp.Or(err, state.CheckGroup(r.Group)); err != nil {
		return nil, err
	}
	if state.Records.Groups[r.Group].Cluster == nil {
		return nil, admin.Usagef("group %s is not a cluster, or has not been created yet; see: redfleet status %[1]s", r.Group)
	}
	choice, chosen, err := r.choice(state.Records, r.Group)
	if err != nil {
		return nil, err
	}
	report := &RepairResult{Fleet: state.Name, Group: r.Group, Repaired: []repair.Finding{}, Left: []repair.Finding{}}
	if err = runRepair(ctx, s, state, report, fleet.RepairChoice{}, r.Waiting); err == nil && len(chosen) > 0 && len(report.Left) > 0 {
		if err = confirmRepair(ctx, s, r.Yes, report, chosen); err == nil {
			err = runRepair(ctx, s, state, report, choice, r.Waiting)
		}
	}
	report.Checked = err == nil && r.Wait
	return report, report.exitError(err)
}

// runRepair requests one repair and adds its result to report.
func runRepair(
	ctx context.Context, s *admin.Session, state admin.State, report *RepairResult, choice fleet.RepairChoice, wait admin.Waiting,
) error {
	op := repair.New(ulid.Make().String(), s.Caller.Name, time.Now(), report.Group, choice)
	if !wait.Wait {
		entry, err := s.SubmitOnly(ctx, state, op)
		if entry != nil {
			report.Operation = entry.ID
		}
		return err
	}
	op, err := s.RunOperation(ctx, state, op, wait.Timeout)
	if op.Result == nil {
		return err
	}
	result := repair.ResultOf(op)
	report.Repaired = append(report.Repaired, result.Repaired...)
	report.Left = append([]repair.Finding{}, result.Left...)
	if result.Error != "" {
		return fmt.Errorf("the repair did not complete and is safe to retry: %s", result.Error)
	}
	return nil
}

// choice parses the flags. chosen lists them in the form that repair findings use.
func (r ClusterRepairRequest) choice(state fleet.State, group string) (c fleet.RepairChoice, chosen []string, err error) {
	l := state.Groups[group].Cluster
	for _, text := range r.Promote {
		members := slices.DeleteFunc(l.Members(), func(s fleet.ShardMember) bool { return s.Name() != text && s.Node != text && s.ID != text })
		if len(members) != 1 {
			return c, nil, admin.Usagef("--promote %s matches %d instances of %s; specify one as NODE:PORT, "+
				"as shown by redfleet cluster repair %[3]s", text, len(members), group)
		}
		c.Promote, chosen = append(c.Promote, members[0].ID), append(chosen, "--promote "+members[0].Name())
	}
	var strangers []string
	for _, i := range assess.Cluster(state, group).Servers {
		strangers = append(strangers, cluster.ReportOf(i).Strangers...)
	}
	for _, text := range r.Forget {
		ids := slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(strangers))), func(id string) bool { return text == "" || !strings.HasPrefix(id, text) })
		if len(ids) != 1 {
			return c, nil, admin.Usagef("--forget %q matches the IDs of %d non-member instances; specify one, "+
				"as shown by redfleet cluster repair %s", text, len(ids), group)
		}
		c.Forget, chosen = append(c.Forget, ids[0]), append(chosen, fmt.Sprintf("--forget %.8s", ids[0]))
	}
	shards := map[string][]int{"give-up": r.GiveUp}
	c.GiveUp = r.GiveUp
	if r.Keep != nil {
		c.Keep, shards["keep"] = *r.Keep, []int{*r.Keep}
	}
	for _, flag := range []string{"give-up", "keep"} {
		for _, n := range shards[flag] {
			if err := checkShardExists(l, group, flag, n); err != nil {
				return c, nil, err
			}
			chosen = append(chosen, fmt.Sprintf("--%s %d", flag, n))
		}
	}
	return c, chosen, nil
}

// confirmRepair checks that each choice is currently offered, prints what it loses and prompts for
// confirmation.
func confirmRepair(ctx context.Context, s *admin.Session, yes bool, report *RepairResult, chosen []string) error {
	var lines []string
	for _, flag := range chosen {
		offered := len(lines)
		for _, found := range report.Left {
			for _, fix := range found.Ways {
				if fix.Flag == flag {
					lines = append(lines, fmt.Sprintf("%s.\n  %s loses %s.", found.What, flag, fix.Loses))
				}
			}
		}
		if len(lines) == offered {
			return fmt.Errorf("%s does not apply to any current problem; no option was applied", flag)
		}
	}
	s.UI.Progress(strings.Join(lines, "\n"))
	if s.Confirm(ctx, yes, "Continue?") != nil {
		return admin.WithCode(admin.ExitPending, errors.New("no option was applied; use --yes to skip the confirmation prompt"))
	}
	return nil
}

// exitError returns the error that determines the exit code.
func (r RepairResult) exitError(err error) error {
	switch {
	case err != nil || len(r.Left) == 0:
		return err
	case slices.ContainsFunc(r.Left, func(f repair.Finding) bool { return len(f.Ways) > 0 }):
		return admin.WithCode(admin.ExitPending,
			fmt.Errorf("every option can lose data, so you must choose: run redfleet cluster repair %s with "+
				"the flags of the options above", r.Group))
	}
	return fmt.Errorf("cluster %s is not fully repaired; see: redfleet status %[1]s", r.Group)
}
