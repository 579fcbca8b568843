package spec

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/coordinator/operation/removal"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// GroupRemoveRequest is the request of [GroupRemove].
type GroupRemoveRequest struct {
	Group string `arg:"group"`
	admin.Confirmation
	admin.Waiting
}

// GroupRemovalPreview is what the removal of a group stops.
type GroupRemovalPreview struct{ removal.Removal }

// GroupRemove stops a group and removes it from the spec. Its data files are kept.
func GroupRemove(ctx context.Context, c *admin.Client, r GroupRemoveRequest, ui admin.UI) (_ *removal.Removal, err error) {
	s := c.Begin("group remove", ui)
	defer s.End(&err)
	e, err := s.EditAfter(ctx, r.Validate())
	if err != nil {
		return nil, err
	}
	p := removal.RemoveGroup(e.Records, r.Group)
	if err := cmp.Or(ui.Show(GroupRemovalPreview{p}), admin.Refusal(p.Refused)); err != nil {
		return nil, err
	}
	if s.Confirm(ctx, r.Yes, "Stop this group and remove it from the fleet?") != nil {
		return nil, admin.WithCode(admin.ExitPending, errors.New("nothing was changed"))
	}
	spec := fleet.SpecRecord{Format: fleet.Format, Spec: fleet.Spec{Fleet: fleet.FleetSpec{Name: s.Fleet}}}
	if e.Records.Spec != nil {
		spec = *e.Records.Spec
	}
	op := s.NewOperation(fleet.OperationRemove, []string{r.Group})
	if err := e.Write(ctx, removal.WithoutGroup(spec, r.Group), op); err != nil {
		return nil, err
	}
	if op, err = s.Track(ctx, op, r.Waiting); err != nil {
		return nil, err
	}
	p.ID, p.Phase, p.Outcome = op.ID, op.Phase, op.Outcome
	return &p, nil
}

// GroupPurgeRequest is the request of [GroupPurge].
type GroupPurgeRequest struct {
	Group string `arg:"group"`
	admin.Confirmation
	admin.Waiting `timeout.default:"5m"`
}

// PurgeResult is what `group purge -o json` writes.
type PurgeResult struct {
	// ID is the operation ID, or empty if there is nothing to delete. Nodes lists the nodes on which data is deleted.
	// Away lists the offline nodes that still have data.
	ID      string               `json:"id"`
	Group   string               `json:"group"`
	Nodes   []string             `json:"nodes"`
	Away    []string             `json:"away"`
	Phase   fleet.OperationPhase `json:"phase"`
	Outcome string               `json:"outcome"`
}

// GroupPurge deletes the data files of a removed group.
func GroupPurge(ctx context.Context, c *admin.Client, r GroupPurgeRequest, ui admin.UI) (_ *PurgeResult, err error) {
	s := c.Begin("group purge", ui)
	defer s.End(&err)
	e, err := s.EditAfter(ctx, r.Validate())
	switch {
	case err != nil:
		return nil, err
	case e.Records.Spec == nil:
		return nil, fmt.Errorf("Consul has no spec of fleet %q, so the groups in use are unknown; nothing was changed", s.Fleet)
	case e.Records.Has(r.Group):
		return nil, fmt.Errorf("group %q is still in the fleet; nothing was changed; first run: redfleet group remove %[1]s --wait", r.Group)
	}
	p := &PurgeResult{Group: r.Group}
	p.Nodes, p.Away = removal.Purges(e.Records, r.Group)
	if len(p.Nodes) == 0 {
		p.Phase = fleet.OperationDone
		p.Outcome = fmt.Sprintf("no online node has data of group %q; nothing to delete", r.Group)
		if len(p.Away) > 0 {
			p.Outcome += "; offline nodes with data: " + strings.Join(p.Away, ", ")
		}
		return p, nil
	}
	text := fmt.Sprintf("The data of group %s on %s will be permanently deleted.", r.Group, strings.Join(p.Nodes, ", "))
	if !r.Yes && !ui.Confirm(ctx, admin.Question{Text: text, Name: r.Group}) {
		return nil, admin.WithCode(admin.ExitPending,
			errors.New("the group name was not confirmed; nothing was changed; in a script, use --yes"))
	}
	op, err := s.Submit(ctx, s.NewOperation(fleet.OperationPurge, []string{r.Group}))
	if err == nil {
		op, err = s.Track(ctx, op, r.Waiting)
	}
	if err != nil {
		return nil, err
	}
	p.ID, p.Phase, p.Outcome = op.ID, op.Phase, op.Outcome
	return p, nil
}

// ProxyForgetRequest is the request of [ProxyForget].
type ProxyForgetRequest struct {
	Name string `arg:"name"`
}

// ForgottenProxy is the JSON of `proxy forget`.
type ForgottenProxy struct {
	Fleet string `json:"fleet"`
	Proxy string `json:"proxy"`
	// Removed is false if the fleet had no report of that proxy.
	Removed bool `json:"removed"`
}

// ProxyForget deletes the report of a stopped proxy.
func ProxyForget(ctx context.Context, c *admin.Client, r ProxyForgetRequest, ui admin.UI) (_ *ForgottenProxy, err error) {
	s := c.Begin("proxy forget", ui)
	defer s.End(&err)
	if err := cmp.Or(s.Connect(), admin.CheckName("proxy", r.Name)); err != nil {
		return nil, err
	}
	if err := s.Authorize(ctx, nil); err != nil {
		return nil, err
	}
	var e consul.Entry
	result := &ForgottenProxy{Fleet: s.Fleet, Proxy: r.Name}
	err = s.WithRetry(ctx, func(ctx context.Context) (err error) {
		e, result.Removed, err = s.Consul.Get(ctx, fleet.KeysOf(s.Fleet).Proxy(r.Name))
		return err
	})
	switch {
	case err != nil:
		return nil, err
	case !result.Removed:
		return result, nil
	case e.Session != "":
		return nil, fmt.Errorf("proxy %s is still running; stop it on its host first: systemctl disable --now redfleet-proxy. Consul "+
			"takes up to 30 s to detect an offline host", r.Name)
	}
	if _, err = s.Consul.Txn(ctx, consul.DeleteCAS(e.Key, e.Index)); errors.Is(err, consul.ErrConflict) {
		return nil, fmt.Errorf("%w; proxy %s has just reported and was not removed", err, r.Name)
	} else if err != nil {
		return nil, err
	}
	return result, nil
}
