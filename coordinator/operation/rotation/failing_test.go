package rotation_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

func (to *town) failsOn(node string) {
	before := to.edit
	to.edit = func(r *fleet.Report) {
		if before(r); r.Node == node {
			r.Instances[0].Failure = fleet.Failure{Action: "set-passwords", Error: "disk full"}
		}
	}
}

func TestRotationHaltsForAFailingAgent(t *testing.T) {
	to := newTown(t)
	to.stuck["n3"] = true
	id := to.rotate(0)
	to.failsOn("n2")
	to.rest(id, fleet.OperationAccepting, "waiting for n3")
	to.failsOn("n3")
	r := to.rest(id, fleet.OperationAccepting, "on n3: disk full. Fix that, then run redfleet operations resume "+id)
	to.stuck["n3"], to.edit = false, func(*fleet.Report) {}
	var err error
	if to.W.Requests[id], err = operation.Resume(r); err != nil {
		t.Fatal(err)
	}
	to.rest(id, fleet.OperationDone, "")
}

func TestNewUsersReplaceAHaltedChange(t *testing.T) {
	to, _ := withUsers(t)
	works := to.edit
	to.stuck["n3"] = true
	to.failsOn("n3")
	halted := to.apply(nil, user("a"))
	to.rest(halted, fleet.OperationValidating, "resume "+halted)
	to.stuck["n3"], to.edit = false, works
	id := to.apply(nil, user("b"))
	to.rest(id, fleet.OperationDone, "has the users b")
	to.rest(halted, fleet.OperationDone, "operation "+id+" took over")
}

func TestRekeyLimitsTheSizeOfAStep(t *testing.T) {
	to := newTown(t)
	for i := range 3 {
		name := fmt.Sprint("large", i)
		to.W.Groups[name] = fleet.Group{Name: name}
		to.secrets[name] = fleet.Secret{Group: name, Recipient: "k1", Sealed: strings.Repeat("x", 60<<10) + "@k1"}
	}
	to.ask(fleet.OperationRekey, fleet.Rotation{Recipient: "k2"})
	to.step()
	if first, second := to.step(), to.step(); len(first.Secrets) != 2 || len(second.Secrets) != 2 {
		t.Errorf("the steps have %d and %d secrets", len(first.Secrets), len(second.Secrets))
	}
}
