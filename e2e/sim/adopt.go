package sim

import (
	"errors"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/coordinator/adopt"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/adoption"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/secret"
)

// AdoptGroup is `redfleet adopt main`. Where a schedule has it, that group was built by hand and runs from
// the beginning, so there is no Apply; nor may a fault end one of its processes (errNoMove). No seed draws it.
const AdoptGroup = Kind(fleet.RequestAdopt)

// adopts: the group "main" was built by hand.
func (s Schedule) adopts() bool { return s.has(AdoptGroup) }

func (s Schedule) has(k Kind) bool {
	return slices.ContainsFunc(s.Events, func(e Event) bool { return e.Kind == k })
}

// adoption is the verb: the spec with the group's mark, and its request.
func (w *World) adoption(now fleet.World, id string) (fleet.Request, *fleet.SpecRecord, error) {
	password, err := secret.NewPassword(handPassword)
	if err != nil {
		return fleet.Request{}, nil, err
	}
	found := adopt.Find(now, adopt.Ask{Fleet: fleetName, Group: "main", Passwords: []string{w.key.Digest(password)}})
	if len(found.Refused) > 0 {
		return fleet.Request{}, nil, errors.New(strings.Join(found.Refused, "; "))
	}
	found.Spec.Password.File = "/root/redis.password"
	sealed, err := secret.Seal(w.key.Recipient(), password)
	if err != nil {
		return fleet.Request{}, nil, err
	}
	var before fleet.SpecRecord
	if now.Spec != nil {
		before = *now.Spec
	}
	next := adopt.Record(now.Spec, fleetName, found, sealed)
	return operation.Upon(before, next, adoption.Made(id, operatorName, now.Now, "main")), &next, nil
}
