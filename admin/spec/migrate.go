package spec

import (
	"context"
	"errors"
	"fmt"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/text"
)

// FleetMigrateRequest is the request of [FleetMigrate].
type FleetMigrateRequest struct {
	Fleet string `arg:"fleet"`
	Back  bool   `flag:"back" help:"convert back to a single record"`
	admin.Confirmation
}

// Prompts returns false, because the result is useful without confirmation too.
func (FleetMigrateRequest) Prompts() bool { return false }

// Migration is the JSON of `fleet migrate`; docs/reference/json.md describes it.
type Migration struct {
	Fleet  string `json:"fleet"`
	Groups int    `json:"groups"`
	// ByGroup is true if the spec is now stored by group. Changed is true if this run converted it.
	ByGroup bool `json:"by_group"`
	Changed bool `json:"changed"`
}

// FleetMigrate stores the spec as one record per group, or as a single record again.
func FleetMigrate(ctx context.Context, c *admin.Client, r FleetMigrateRequest, ui admin.UI) (_ *Migration, err error) {
	s := c.Begin("fleet migrate", ui)
	defer s.End(&err)
	if own, _ := s.Target.FleetName(); s.Caller.Remote != nil && r.Fleet != "" && own != r.Fleet {
		return nil, admin.Usagef("this coordinator belongs to fleet %q, not %q", own, r.Fleet)
	}
	s.Fleet = r.Fleet
	if r.Fleet != "" {
		err = admin.CheckName("fleet", r.Fleet)
	}
	e, err := s.EditAfter(ctx, err)
	if err != nil {
		return nil, err
	}
	m := &Migration{Fleet: s.Fleet, Groups: len(e.Stored.Record.Spec.Groups), ByGroup: e.Stored.ByGroup}
	if m.ByGroup != r.Back {
		return m, nil
	}
	if halt := fleetstatus.WhyHalted(e.Records); e.Records.Control == nil && halt != "" {
		return nil, fmt.Errorf("nothing was changed: %s", halt)
	}
	effect := "as a single record again."
	if !r.Back {
		if err := requireGroupRecords(ctx, s.Consul, s.Fleet); err != nil {
			return nil, err
		}
		effect = "per group; --back reverts this."
	}
	question := fmt.Sprintf("The spec of fleet %s (%s) will be stored %s\nContinue?", s.Fleet, text.Count(m.Groups, "group"), effect)
	if err := s.Confirm(ctx, r.Yes, question); err != nil {
		return m, err
	}
	rec := e.Stored.Record
	rec.Format, rec.Spec.Fleet.Name, e.Stored.ByGroup = fleet.Format, s.Fleet, !r.Back // even if there is no spec yet
	if err := e.Write(ctx, rec); errors.Is(err, consul.ErrTooLarge) {
		return nil, fmt.Errorf("a spec with %s is too large for that format; nothing was changed", text.Count(m.Groups, "group"))
	} else if err != nil {
		return nil, err
	}
	m.ByGroup, m.Changed = e.Stored.ByGroup, true
	return m, nil
}

// requireGroupRecords returns an error unless the leader maintains the per-group records, which shows that its ACL
// policy is current.
func requireGroupRecords(ctx context.Context, client *consul.Client, name string) error {
	keys := fleet.KeysOf(name)
	lease, _, err := client.Get(ctx, keys.Lease())
	if err != nil {
		return err
	}
	dirs, _, err := client.Get(ctx, keys.GroupPrefixes())
	switch {
	case err != nil:
		return err
	case lease.Session == "":
		return fmt.Errorf("no coordinator is leader in fleet %q, so support for per-group records cannot be checked; nothing was "+
			"changed; start a coordinator", name)
	case dirs.Session != lease.Session:
		return fmt.Errorf("coordinator %s does not maintain the per-group records; nothing was changed. If its ACL policy is "+
			"outdated, `redfleet init --consul ADDRESS` prints how to update the policies. If it has just become leader, "+
			"try again", lease.Value)
	}
	return nil
}
