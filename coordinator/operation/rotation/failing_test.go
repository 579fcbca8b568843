package rotation_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
)

func (f *fixture) failsOn(node string) {
	before := f.edit
	f.edit = func(r *fleet.Report) {
		if before(r); r.Node == node {
			r.Instances[0].Failure = fleet.Failure{Action: "set-passwords", Error: "disk full"}
		}
	}
}

func TestRotationHaltsForAFailingAgent(t *testing.T) {
	f := newFixture(t)
	f.stuck["n3"] = true
	id := f.rotate(0)
	f.failsOn("n2")
	f.rest(id, fleet.OperationAccepting, "waiting for n3")
	f.failsOn("n3")
	op := f.rest(id, fleet.OperationAccepting, "on n3: disk full. Fix that, then run redfleet operations resume "+id)
	f.stuck["n3"], f.edit = false, func(*fleet.Report) {}
	var err error
	if f.W.Operations[id], err = operation.Resume(op); err != nil {
		t.Fatal(err)
	}
	f.rest(id, fleet.OperationDone, "")
}

func TestNewUsersReplaceAHaltedChange(t *testing.T) {
	f, _ := withUsers(t)
	works := f.edit
	f.stuck["n3"] = true
	f.failsOn("n3")
	halted := f.apply(nil, user("a"))
	f.rest(halted, fleet.OperationValidating, "resume "+halted)
	f.stuck["n3"], f.edit = false, works
	id := f.apply(nil, user("b"))
	f.rest(id, fleet.OperationDone, "has the users b")
	f.rest(halted, fleet.OperationDone, "operation "+id+" took over")
}

func TestRekeyLimitsTheSizeOfAStep(t *testing.T) {
	f := newFixture(t)
	for i := range 3 {
		name := fmt.Sprint("large", i)
		f.W.Groups[name] = fleet.Group{Name: name}
		f.secrets[name] = fleet.Secret{Group: name, Recipient: "k1", Sealed: strings.Repeat("x", 60<<10) + "@k1"}
	}
	f.ask(fleet.OperationRekey, fleet.Rotation{Recipient: "k2"})
	f.step()
	if first, second := f.step(), f.step(); len(first.Secrets) != 2 || len(second.Secrets) != 2 {
		t.Errorf("the steps have %d and %d secrets", len(first.Secrets), len(second.Secrets))
	}
}
