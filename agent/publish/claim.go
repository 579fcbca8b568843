package publish

import (
	"context"
	"errors"
	"fmt"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// ErrNoClaim means the group's claim was not acquired, so the agent must not request a failover
// (hazard S18).
var ErrNoClaim = errors.New("cannot acquire the claim on the group")

// Claim acquires a group's claim for this node's session, atomically checking that the session
// still holds the node's name. It returns ErrNoClaim if another session holds the claim or Consul
// does not confirm it. If the response was lost, the claim may have been acquired and is released
// later.
//
// The claim lasts until Release, or until the session expires 2 to 4 minutes after the agent exits.
func (p *Publisher) Claim(ctx context.Context, c fleet.Claim) error {
	session := p.Session()
	if session == "" {
		return fmt.Errorf("%w: this node has no session in Consul", ErrNoClaim)
	}
	value, err := records.Encode(c)
	if err != nil {
		return err
	}
	return p.Effects.Do(ctx, LabelClaim, func(ctx context.Context) error {
		_, err := p.Client.Txn(ctx, consul.CheckSession(p.Keys.Report(p.Node), session),
			consul.Lock(p.Keys.Claim(c.Group), value, session))
		if err != nil {
			return fmt.Errorf("%w: %w", ErrNoClaim, err)
		}
		return nil
	})
}

// Release releases this node's claim on group, leaving value in the key.
func (p *Publisher) Release(ctx context.Context, group string, value []byte) error {
	return p.Effects.Do(ctx, LabelRelease, func(ctx context.Context) error {
		_, err := p.Client.Release(ctx, p.Keys.Claim(group), value, p.Session())
		return err
	})
}
