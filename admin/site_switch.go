package admin

import (
	"context"
	"errors"
	"fmt"

	"github.com/redfleet/redfleet/internal/fleet"
	twin "github.com/redfleet/redfleet/internal/ha/site"
)

// SiteSwitchOptions are the parameters of a promotion or demotion.
type SiteSwitchOptions struct {
	SiteRequest
	Confirmation
	Waiting `wait.default:"true" timeout.help:"maximum time to wait; an operation that has started continues after the timeout"`
}

// SitePromoteRequest is the request of [Client.SitePromote].
type SitePromoteRequest struct {
	SiteSwitchOptions `timeout.default:"2m"`
	AcceptLoss        bool `flag:"accept-loss" help:"promote even if unreplicated writes are lost"`
}

// SiteDemoteRequest is the request of [Client.SiteDemote].
type SiteDemoteRequest struct {
	SiteSwitchOptions `timeout.default:"30m"`
	Discard           string `flag:"discard" help:"repeat the <GROUP> name to confirm discarding data that exists only at this site"`
}

// SiteSwitch is the JSON output of promote and demote.
type SiteSwitch struct {
	Fleet string `json:"fleet"`
	Group string `json:"group"`
	// Promote and Demote are the preview for the command that was run.
	Promote *twin.Promotion `json:"promote,omitempty"`
	Demote  *twin.Demotion  `json:"demote,omitempty"`
	// Operation is empty if none was created.
	Operation string `json:"operation"`
	Done      bool   `json:"done"`
	Epoch     int    `json:"epoch"`
	Outcome   string `json:"outcome"`
}

// SitePromote makes this site active and fences the other.
func (c *Client) SitePromote(ctx context.Context, r SitePromoteRequest, ui UI) (_ *SiteSwitch, err error) {
	s := c.Begin("site promote", ui)
	defer s.end(&err)
	if err := r.validate(); err != nil {
		return nil, err
	}
	pair, err := s.loadSites(ctx, r.Group)
	if err != nil {
		return nil, err
	}
	p, err := pair.promotion()
	if err != nil {
		return nil, fmt.Errorf("cannot promote group %s: %w", r.Group, err)
	}
	if r.AcceptLoss {
		p = p.Lossy()
	}
	ui.Progress(p.Says)
	d := SiteSwitch{Promote: &p}
	if !p.Planned && !r.AcceptLoss {
		return pair.result(d, WithCode(ExitPending, errors.New("nothing was changed; use --accept-loss to promote anyway")))
	}
	if err := s.confirm(ctx, r.Yes, fmt.Sprintf("Make this the active site of group %s, with epoch %d?", r.Group, p.To.Epoch)); err != nil {
		return nil, err
	}
	return s.switchSite(ctx, pair, d, fleet.SiteRequest{From: pair.local, To: p.To, Loss: r.AcceptLoss, Least: p.Holds}, r.Waiting)
}

// SiteDemote turns this fenced site into the standby.
func (c *Client) SiteDemote(ctx context.Context, r SiteDemoteRequest, ui UI) (_ *SiteSwitch, err error) {
	s := c.Begin("site demote", ui)
	defer s.end(&err)
	if err := r.validate(); err != nil {
		return nil, err
	}
	pair, err := s.loadSites(ctx, r.Group)
	if err != nil {
		return nil, err
	}
	if r.Discard != "" && r.Discard != r.Group {
		return nil, Usagef("--discard %q does not match the group %q; nothing was changed", r.Discard, r.Group)
	}
	p, err := twin.Demote(pair.local, pair.own, pair.others)
	if err != nil {
		return nil, fmt.Errorf("cannot demote group %s: %w", r.Group, err)
	}
	ui.Progress(p.Says)
	d := SiteSwitch{Demote: &p}
	if p.Discards && r.Discard == "" {
		return pair.result(d, WithCode(ExitPending, fmt.Errorf("nothing was changed; use --discard %s to discard that data", r.Group)))
	}
	if err := s.confirm(ctx, r.Yes, fmt.Sprintf("Make group %s replicate from the other site?", r.Group)); err != nil {
		return nil, err
	}
	return s.switchSite(ctx, pair, d, fleet.SiteRequest{From: pair.local, To: p.To}, r.Waiting)
}

func (s *Session) switchSite(ctx context.Context, pair sites, d SiteSwitch, how fleet.SiteRequest, w Waiting) (*SiteSwitch, error) {
	op := s.newOperation(fleet.RequestSite, []string{pair.group})
	if op.Site = how; !w.Wait {
		if _, err := s.submitOnly(ctx, pair.State, op); err != nil {
			return nil, err
		}
		d.Operation = op.ID
		return pair.result(d, nil)
	}
	op, err := s.submit(ctx, op)
	if err != nil {
		return nil, err
	}
	if op, err = s.awaitOrWithdraw(ctx, op, w.Timeout, isOpen); !errors.Is(err, errWithdrawn) {
		d.Operation, d.Outcome, d.Epoch, d.Done = op.ID, op.Outcome, how.To.Epoch, err == nil
	}
	return pair.result(d, err)
}

func (pair sites) result(d SiteSwitch, err error) (*SiteSwitch, error) {
	d.Fleet, d.Group, d.Epoch = pair.Name, pair.group, max(d.Epoch, pair.local.Epoch)
	if err != nil {
		d.Outcome = err.Error()
	}
	return &d, err
}
