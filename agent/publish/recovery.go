package publish

import (
	"context"
	"errors"
	"reflect"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Offer queues the agent's stored state for a Consul that has lost its records; nil means nothing
// to offer. The offer is written once, with the next report. The coordinator deletes it when the
// control record is back.
func (p *Publisher) Offer(r *fleet.Recovery) {
	p.mu.Lock()
	known := reflect.DeepEqual(p.recovery, r)
	p.recovery = r
	p.mu.Unlock()
	if !known {
		p.wakeUp()
	}
}

// writeRecovery writes the offer under the node's session if the control record is missing or the
// goal has diverged. It checks the control record beforehand, because a check inside the
// transaction needs write permission. The coordinator deletes late offers.
func (p *Publisher) writeRecovery(ctx context.Context, r *fleet.Recovery) error {
	if r == nil {
		p.offered = nil
		return nil
	}
	if reflect.DeepEqual(p.offered, r) && !r.Diverged { // a coordinator that has not noticed the restore may have removed it
		return nil
	}
	value, err := records.Encode(r)
	if err != nil {
		return err
	}
	if _, back, err := p.Client.Get(ctx, p.Keys.Control()); err != nil || back && !r.Diverged {
		return err // the watch will report that control is back
	}
	err = p.Effects.Do(ctx, LabelRecovery, func(ctx context.Context) error {
		_, err := p.Client.Txn(ctx, consul.CheckSession(p.Keys.Report(p.Node), p.session),
			consul.Set(p.Keys.Recovery(p.Node), value))
		return err
	})
	if errors.Is(err, consul.ErrConflict) { // the report key was lost too, so the session no longer holds it
		p.forgetSession()
	}
	if err == nil {
		p.offered = r
	}
	return err
}
