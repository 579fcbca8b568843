package specdiff

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// Key loads the fleet key. It is called only if a password comes from a file.
type Key func() (secret.Key, error)

// Record builds the new spec record from old, which may be nil, and a plan without refusals.
// changed reports whether it must be written. Existing groups keep their encrypted passwords. New
// passwords are encrypted here, so that only ciphertext leaves this host.
func Record(old *fleet.SpecRecord, next fleet.Spec, p Plan, initial map[string]string, key Key) (rec fleet.SpecRecord, changed bool, err error) {
	rec = fleet.SpecRecord{Format: fleet.Format, Spec: next, Passwords: map[string]string{}, InitialMaster: maps.Clone(initial)}
	created := slices.Concat(p.Make, p.Remake)
	changed = old == nil || len(created)+len(p.Drop)+len(p.Set)+len(p.Reshape)+len(p.Scale)+len(p.TLS) > 0 || p.Restated
	if old != nil {
		maps.Copy(rec.Passwords, old.Passwords)
		rec.InitialMaster = maps.Clone(old.InitialMaster)
		rec.Adopt = maps.Clone(old.Adopt)
		for _, name := range p.Drop {
			delete(rec.Passwords, name)
			delete(rec.InitialMaster, name)
			delete(rec.Adopt, name)
		}
		for _, g := range p.Remake {
			delete(rec.Passwords, g.Name)
			if node := rec.Override(g.Name); slices.Contains(g.Nodes, node) {
				rec.InitialMaster[g.Name] = node
			} else {
				delete(rec.InitialMaster, g.Name)
			}
		}
		for group, node := range initial {
			if rec.InitialMaster == nil {
				rec.InitialMaster = map[string]string{}
			}
			changed = changed || rec.Override(group) != node
			rec.InitialMaster[group] = node
		}
	}
	for _, g := range created {
		if g.Password.File == "" {
			continue
		}
		if rec.Passwords[g.Name], err = encryptPassword(g, key, p.Files); err != nil {
			return fleet.SpecRecord{}, false, err
		}
	}
	return rec, changed, nil
}

func encryptPassword(g fleet.GroupSpec, key Key, files secret.Files) (string, error) {
	k, err := key()
	if err != nil {
		return "", fmt.Errorf("encrypting the password of group %q: %w", g.Name, err)
	}
	password, err := files.Password(g.Password.File)
	if err != nil {
		return "", fmt.Errorf("the password of group %q: %w", g.Name, err)
	}
	return secret.Encrypt(k.Recipient(), password)
}

// ComparePasswords refuses each retained group whose password file differs from the stored
// password. A group that never served is recreated instead.
func (p *Plan) ComparePasswords(state fleet.State, key Key) error {
	if state.Spec == nil {
		return nil
	}
	stay := slices.Clone(p.Keep)
	for _, s := range p.Set {
		stay = append(stay, s.Group)
	}
	for _, g := range stay {
		sealed, given := state.Spec.Passwords[g.Name]
		if !given || g.Password.File == "" {
			continue
		}
		same, err := samePassword(g, sealed, key, p.Files)
		switch serves := !neverServed(state, g.Name); {
		case err != nil && (serves || !errors.Is(err, secret.ErrWrongKey) || !isFleetKey(state, key)):
			return fmt.Errorf("comparing the password of group %q: %w", g.Name, err)
		case same:
		case serves:
			p.Refuse(g, g.Password.File+" does not match the current password; run redfleet credentials rotate "+g.Name+
				" --password-file "+escape.Shell(g.Password.File)+" to change it")
		default:
			p.recreate(state, g)
		}
	}
	return nil
}

// isFleetKey reports whether key matches the fleet key in Consul, if any.
func isFleetKey(state fleet.State, key Key) bool {
	k, err := key()
	return err == nil && (state.Control == nil || state.Control.Recipient == "" || k.Holds(state.Control.Recipient))
}

func samePassword(g fleet.GroupSpec, sealed string, key Key, files secret.Files) (bool, error) {
	k, err := key()
	if err != nil {
		return false, err
	}
	is, err := files.Password(g.Password.File)
	if err != nil {
		return false, err
	}
	was, err := k.Decrypt(sealed, "another key")
	return err == nil && was.Equal(is), err
}

// InitialMasters parses --initial-master values: GROUP=NODE, or NODE if the spec has one group. It
// rejects a group that has elected its master, unless the election is unconfirmed, as when data was
// found afterwards.
func InitialMasters(given []string, next fleet.Spec, state fleet.State) (map[string]string, error) {
	out := map[string]string{}
	for _, text := range given {
		group, node, ok := strings.Cut(text, "=")
		if !ok {
			if len(next.Groups) != 1 {
				return nil, fmt.Errorf("--initial-master %s: the spec has %d groups; write GROUP=NODE", text, len(next.Groups))
			}
			group, node = next.Groups[0].Name, text
		}
		g, found := next.Group(group)
		switch {
		case !found:
			return nil, fmt.Errorf("--initial-master %s: the spec has no group %q", text, group)
		case !slices.Contains(g.Nodes, node):
			return nil, fmt.Errorf("--initial-master %s: group %q runs on %s, not on %q",
				text, group, strings.Join(g.Nodes, ", "), node)
		}
		if rec, elected := state.Groups[group]; elected && rec.WhyWaiting == "" {
			return nil, fmt.Errorf("--initial-master %s: group %q has already elected its initial master (%s: %s); only Sentinel "+
				"chooses the master from now on", text, group, rec.Decision.Node, rec.Decision.Reason)
		}
		if earlier := out[group]; earlier != "" && earlier != node {
			return nil, fmt.Errorf("--initial-master specifies both %s and %s for group %q; choose one", earlier, node, group)
		}
		out[group] = node
	}
	return out, nil
}
