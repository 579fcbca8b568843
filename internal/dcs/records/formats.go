package records

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// guardedRoute is how releases 0.4.0 to 0.6.0 stored the route of a synchronous group. The outer route was a decoy for
// older proxies.
type guardedRoute struct {
	fleet.Route
	Actual *fleet.Route `json:"synchronous_route"`
}

// unmarshal parses a record, and unwraps a guardedRoute.
func unmarshal(value []byte, record any) error {
	route, isRoute := record.(*fleet.Route)
	if !isRoute {
		return json.Unmarshal(value, record)
	}
	var stored guardedRoute
	err := json.Unmarshal(value, &stored)
	if *route = stored.Route; stored.Actual != nil {
		*route = *stored.Actual
	}
	return err
}

// firstWholeIndex is the first spec format whose index can hold the whole spec. Format 1 is a bare fleet.SpecRecord, and
// format 2 always has parts. Later formats differ only in the keys that they can contain.
const firstWholeIndex = 3

// wholeSpec reads the spec at e in any format. The index is nil in format 1.
func (ca *Cache) wholeSpec(keys fleet.Keys, e consul.Entry, entries []consul.Entry) (fleet.SpecRecord, *specIndex, error) {
	rec, err := ca.spec.read(e)
	if !errors.Is(err, ErrNewer) {
		return rec, nil, err
	}
	index, unread := ca.index.read(e)
	if unread != nil || index.Version > fleet.Protocol {
		return rec, nil, err
	}
	if index.Version >= firstWholeIndex && index.Parts == nil {
		if index.Rest.Format != fleet.Format {
			return rec, nil, fmt.Errorf("%s: %w: it holds neither a spec nor a list of parts", e.Key, ErrInvalid)
		}
		return index.Rest, &index, nil
	}
	parts := map[string]consul.Entry{}
	for _, e := range entries {
		if name, ours := strings.CutPrefix(e.Key, keys.SpecPart("")); ours {
			parts[name] = e
		}
	}
	rec = withoutGroups(index.Rest)
	for _, name := range index.Parts {
		group, _, _ := strings.Cut(name, "/")
		if ca.only != "" && group != ca.only {
			continue
		}
		at, there := parts[name]
		if !there {
			return fleet.SpecRecord{}, nil, fmt.Errorf("%s: %w: its part %s is missing, or hidden from this token; policies that "+
				"predate `redfleet fleet migrate` hide it, and `redfleet init --consul ADDRESS` prints how to update them", e.Key, ErrInvalid, keys.SpecPart(name))
		}
		part, err := ca.spec.read(at)
		if err != nil || len(part.Spec.Groups) != 1 || part.Spec.Groups[0].Name != group {
			return fleet.SpecRecord{}, nil, fmt.Errorf("%s: %w: its part %s is not the spec of group %s", e.Key, ErrInvalid, at.Key, group)
		}
		rec.Spec.Groups = append(rec.Spec.Groups, part.Spec.Groups[0])
		rec.Passwords = mergeMaps(rec.Passwords, part.Passwords)
		rec.InitialMaster = mergeMaps(rec.InitialMaster, part.InitialMaster)
		rec.Adopt = mergeMaps(rec.Adopt, part.Adopt)
	}
	return rec, &index, nil
}
