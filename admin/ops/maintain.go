package ops

import (
	"context"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/coordinator/operation/failover"
	"github.com/redfleet/redfleet/coordinator/operation/shardfailover"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Maintenance submits the operations of `redfleet maintain`, with fleet.CodeMaintain and in the name of By, and waits
// for them. It skips no gate.
type Maintenance struct {
	Client *admin.Client
	UI     admin.UI
	By     string
}

// Drain is like the function Drain.
func (m Maintenance) Drain(ctx context.Context, node string) error {
	_, err := Drain(ctx, m.Client, m.drainRequest(node), m.UI)
	return err
}

// Undrain is like the function Undrain.
func (m Maintenance) Undrain(ctx context.Context, node string) error {
	_, err := Undrain(ctx, m.Client, m.drainRequest(node), m.UI)
	return err
}

func (m Maintenance) drainRequest(node string) DrainRequest {
	r := param.Defaults[DrainRequest]()
	r.Node, r.maintainedBy = node, m.By
	return r
}

// MoveMaster switches a group over to node, or a shard if that is not 0. It does not count as an operator's choice.
func (m Maintenance) MoveMaster(ctx context.Context, group string, shard int, node string) (err error) {
	s := m.Client.Begin("failover", m.UI)
	defer s.End(&err)
	state, err := s.LoadGroup(ctx, group)
	if err != nil {
		return err
	}
	op := failover.New(ulid.Make().String(), m.By, time.Now(), group)
	op.Within = fleet.Duration(healthyTimeout)
	if shard > 0 {
		op = shardfailover.New(op.ID, m.By, op.At, group, shard)
	}
	op.To, op.Code = node, fleet.CodeMaintain
	_, err = s.RunOperation(ctx, state, op, healthyTimeout+switchoverTimeout)
	return err
}
