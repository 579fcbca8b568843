package rotation

import (
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

// closeDefault takes the next step in giving an open default user a password. Every instance must have the previous one.
//
// First the servers start to require the group's password, which redfleet and the replicas have sent all along. Any client
// could read that password from masterauth, so the second step starts to rotate it. This also replaces the passwords of
// the internal users.
func closeDefault(state fleet.State, op fleet.Operation, sec fleet.Secret, o operation.Options) (operation.Step, bool) {
	sec.Users.Change = sec.Version + 1
	if sec.Users.Open == fleet.DefaultOpen {
		sec.Users.Open = fleet.DefaultClosing
		return change(state, op, fleet.OperationApplying, sec)
	}
	next, err := o.Secrets.Generate(sec)
	if err != nil {
		return operation.Wait(op, err.Error())
	}
	sec.Users.Open, sec.Next = "", next
	s, due := change(state, op, fleet.OperationApplying, sec)
	rotate := operation.New(o.ID(), op.By, state.Now, fleet.OperationRotate, op.Groups)
	rotate.Rotation.Without = op.Rotation.Without
	s.Operations = append(s.Operations, rotate)
	s.Events = append(s.Events, operation.Event(state, sec.Group, op, "the servers of group "+sec.Group+" now require a password",
		"operation "+rotate.ID+" replaces the group's password, which any client could read before"))
	return s, due
}
