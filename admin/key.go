package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/coordinator/operation/rotation"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// KeepOldKey is reported before the old key is retired, because backups are not re-encrypted.

const KeepOldKey = "existing backups remain encrypted with the old key: keep a copy of it as long as you keep them, and pass it with --old-key"

// KeyFileRequest is the request of [Client.KeyNew] and [Client.KeyDrop].
type KeyFileRequest struct {
	File string `arg:"file"`
	Skipping
}

// KeyFile is what `key new` and `key drop` write with -o json.
type KeyFile struct {
	File string `json:"file"`
	// Keys lists the file's public keys, oldest first.
	Keys []string `json:"keys"`
	// NodeKeys lists the nodes that must not get the fleet key. Holder is who a derived key is for.
	NodeKeys []string `json:"-"`
	Holder   string   `json:"-"`
}

// KeyNew writes a key file with the current fleet key and a new key.
func (c *Client) KeyNew(ctx context.Context, r KeyFileRequest, ui UI) (*KeyFile, error) {
	return c.Begin("key new", ui).writeKey(ctx, r, func(now fleet.World, key secret.Key, secrets []fleet.Secret) (secret.Key, error) {
		if nodes := rotation.Older(now, r.Without); len(nodes) > 0 {
			return key, fmt.Errorf("no agent that supports a file with two keys has reported from %s, so servers could not start there; "+
				"upgrade redfleet there first", strings.Join(nodes, ", "))
		}
		if key = key.For(now.Control.Recipient); len(key.Recipients()) > 1 {
			if why := rotation.Needed(now, secrets, key.Recipient(), r.Without); why != "" {
				return key, errors.New("the file already contains two keys, and both are still needed: " + why)
			}
		}
		return key.Renewed()
	})
}

// KeyDrop writes a key file without the old key, once nothing needs it.
func (c *Client) KeyDrop(ctx context.Context, r KeyFileRequest, ui UI) (*KeyFile, error) {
	return c.Begin("key drop", ui).writeKey(ctx, r, func(now fleet.World, key secret.Key, secrets []fleet.Secret) (secret.Key, error) {
		if len(key.Recipients()) == 1 {
			return key, errors.New("the key file contains only one key; use --key with the file created by redfleet key new")
		}
		if why := rotation.Needed(now, secrets, key.Newest(), r.Without); why != "" {
			return key, errors.New("the old key is still needed: " + why)
		}
		return key.For(key.Newest()).Alone(), nil
	})
}

// writeKey writes the key that next returns.
func (s *Session) writeKey(ctx context.Context, r KeyFileRequest,
	next func(fleet.World, secret.Key, []fleet.Secret) (secret.Key, error)) (_ *KeyFile, err error) {
	defer s.end(&err)
	key, err := s.target.FleetKey(ctx)
	e, err := s.editSecrets(ctx, err, r.Without)
	if err != nil {
		return nil, err
	}
	secrets, err := s.decryptableSecrets(ctx, key)
	if err != nil {
		return nil, err
	}
	if key, err = next(e.now, key, secrets); err != nil {
		return nil, fmt.Errorf("nothing was written: %w", err)
	}
	if err = key.ForFleet(s.name).WriteKey(r.File); errors.Is(err, fs.ErrExist) {
		return nil, fmt.Errorf("nothing was written: %s already exists, and key files are never overwritten; choose another file", r.File)
	} else if err != nil {
		return nil, err
	}
	nodes := slices.Sorted(maps.Keys(e.now.Reports))
	nodes = slices.DeleteFunc(nodes, func(node string) bool { return !e.now.Reports[node].Report.OwnKey })
	return &KeyFile{File: r.File, Keys: key.Recipients(), NodeKeys: nodes}, nil
}

// KeyRotateRequest is the request of [Client.KeyRotate].
type KeyRotateRequest struct {
	Skipping
	Confirmation
	Waiting
}

// KeyRotate re-encrypts all secrets with the newer key of the fleet key file.

func (c *Client) KeyRotate(ctx context.Context, r KeyRotateRequest, ui UI) (_ *RotationResult, err error) {
	s := c.Begin("key rotate", ui)
	defer s.end(&err)
	if err := cmp.Or(r.validate(), s.connect()); err != nil {
		return nil, err
	}
	if err := s.authorize(ctx, nil); err != nil {
		return nil, err
	}
	key, err := s.target.FleetKey(ctx)
	e, err := s.editSecrets(ctx, err, r.Without)
	if err != nil {
		return nil, err
	}
	secrets, err := s.decryptableSecrets(ctx, key)
	if err != nil {
		return nil, err
	}
	if len(key.Recipients()) == 1 && rotation.Needed(e.now, secrets, key.Newest(), nil) == "" {
		return nil, errors.New("nothing was changed: the key file contains only the current key; run redfleet key new FILE first, then pass " +
			"that file with --key")
	}
	if why := rotation.Lacking(e.now, key.Newest(), r.Without); why != "" {
		return nil, errors.New("nothing was changed: " + why)
	}
	needsKey := func(p fleet.ProxyGroup) bool { // a proxy without a key uses its clients' password
		rec := e.now.Groups[p.Group]
		return rec.TLS.Certified() || rec.Roster.Own == fleet.OwnUsersUsed && len(p.Keys) > 0
	}
	if why := e.now.KeylessProxies(key.Newest(), needsKey); why != "" {
		return nil, errors.New("nothing was changed: " + why + ", with the same --key")
	}
	spec, err := reencryptSpec(e, key.For(key.Newest()))
	if err != nil {
		return nil, err
	}
	s.ui.Progress("note: " + KeepOldKey)
	question := fmt.Sprintf("The passwords of %s will be re-encrypted with the key %s. Continue?", health.Count(len(secrets), "group"), key.Newest())
	if err := s.confirm(ctx, r.Yes, question); err != nil {
		return nil, err
	}
	op := s.newOperation(fleet.RequestRekey, slices.Sorted(maps.Keys(e.now.Groups)))
	op.Rotation = fleet.Rotation{Recipient: key.Newest(), Without: r.Without}
	return e.rotate(ctx, op, spec, r.Waiting)
}

// decryptableSecrets reads all group secrets and fails unless key decrypts every one.
func (s *Session) decryptableSecrets(ctx context.Context, key secret.Key) ([]fleet.Secret, error) {
	prefix := fleet.KeysOf(s.name).Secret("")
	entries, err := s.client.List(ctx, prefix, prefix)
	if err != nil {
		return nil, fmt.Errorf("reading the secrets of fleet %q: %w", s.name, err)
	}
	var secrets []fleet.Secret
	for _, entry := range entries {
		if entry.Key == fleet.KeysOf(s.name).Authority() { // the coordinator re-encrypts it before any group secret
			continue
		}
		sec, err := records.Decode[fleet.Secret](entry.Key, entry.Value)
		if err != nil {
			return nil, err
		}
		if _, err := key.Open(sec.Sealed, sec.Recipient); err != nil {
			return nil, fmt.Errorf("decrypting the password of group %q: %w", sec.Group, err)
		}
		secrets = append(secrets, sec)
	}
	return secrets, nil
}

// reencryptSpec returns the spec record with its passwords re-encrypted for key, or nil if it has none.
// Passwords of serving groups are dropped, since their secrets hold them.
func reencryptSpec(e *editor, key secret.Key) (rec *fleet.SpecRecord, err error) {
	if len(e.stored.Record.Passwords) == 0 {
		return rec, nil
	}
	next := e.stored.Record
	next.Passwords = map[string]string{}
	for group, sealed := range e.stored.Record.Passwords {
		if e.now.Groups[group].Phase == fleet.PhaseServing {
			continue
		}
		if next.Passwords[group], err = key.Reseal(sealed); err != nil {
			return nil, fmt.Errorf("re-encrypting the password in the spec of group %q: %w", group, err)
		}
	}
	return &next, nil
}
