package security

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/join"
	"github.com/redfleet/redfleet/coordinator/operation/rotation"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/text"
)

// KeepOldKey is reported before the old key is retired, because backups are not re-encrypted.
const KeepOldKey = "existing backups remain encrypted with the old key: keep a copy of it as long as you keep them, and pass it with --old-key"

// KeyFileRequest is the request of [KeyNew] and [KeyDrop].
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
func KeyNew(ctx context.Context, c *admin.Client, r KeyFileRequest, ui admin.UI) (*KeyFile, error) {
	return writeKey(ctx, c.Begin("key new", ui), r, func(now fleet.State, key secret.Key, secrets []fleet.Secret) (secret.Key, error) {
		if key = key.For(now.Control.Recipient); len(key.Recipients()) > 1 {
			if why := rotation.Needed(now, secrets, key.Recipient(), r.Without); why != "" {
				return key, errors.New("the file already contains two keys, and both are still needed: " + why)
			}
		}
		return key.Renewed()
	})
}

// KeyDrop writes a key file without the old key, once nothing needs it.
func KeyDrop(ctx context.Context, c *admin.Client, r KeyFileRequest, ui admin.UI) (*KeyFile, error) {
	return writeKey(ctx, c.Begin("key drop", ui), r, func(now fleet.State, key secret.Key, secrets []fleet.Secret) (secret.Key, error) {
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
func writeKey(ctx context.Context, s *admin.Session, r KeyFileRequest,
	next func(fleet.State, secret.Key, []fleet.Secret) (secret.Key, error)) (_ *KeyFile, err error) {
	defer s.End(&err)
	key, err := s.Target.FleetKey(ctx)
	e, err := editSecrets(ctx, s, err, r.Without)
	if err != nil {
		return nil, err
	}
	secrets, err := decryptableSecrets(ctx, s, key)
	if err != nil {
		return nil, err
	}
	if key, err = next(e.Records, key, secrets); err != nil {
		return nil, fmt.Errorf("nothing was written: %w", err)
	}
	if err = key.ForFleet(s.Fleet).WriteKey(r.File); errors.Is(err, fs.ErrExist) {
		return nil, fmt.Errorf("nothing was written: %s already exists, and key files are never overwritten; choose another file", r.File)
	} else if err != nil {
		return nil, err
	}
	nodes := slices.Sorted(maps.Keys(e.Records.Reports))
	nodes = slices.DeleteFunc(nodes, func(node string) bool { return !e.Records.Reports[node].Report.OwnKey })
	return &KeyFile{File: r.File, Keys: key.Recipients(), NodeKeys: nodes}, nil
}

// KeyRotateRequest is the request of [KeyRotate].
type KeyRotateRequest struct {
	Skipping
	admin.Confirmation
	admin.Waiting
}

// KeyRotate re-encrypts all secrets with the newer key of the fleet key file.
func KeyRotate(ctx context.Context, c *admin.Client, r KeyRotateRequest, ui admin.UI) (_ *RotationResult, err error) {
	s := c.Begin("key rotate", ui)
	defer s.End(&err)
	if err := cmp.Or(r.Validate(), s.Connect()); err != nil {
		return nil, err
	}
	if err := s.Authorize(ctx, nil); err != nil {
		return nil, err
	}
	key, err := s.Target.FleetKey(ctx)
	e, err := editSecrets(ctx, s, err, r.Without)
	if err != nil {
		return nil, err
	}
	secrets, err := decryptableSecrets(ctx, s, key)
	if err != nil {
		return nil, err
	}
	if len(key.Recipients()) == 1 && rotation.Needed(e.Records, secrets, key.Newest(), nil) == "" {
		return nil, errors.New("nothing was changed: the key file contains only the current key; run redfleet key new FILE first, then pass " +
			"that file with --key")
	}
	if why := rotation.Lacking(e.Records, key.Newest(), r.Without); why != "" {
		return nil, errors.New("nothing was changed: " + why)
	}
	needsKey := func(p fleet.ProxyGroup) bool { // a proxy without a key uses its clients' password
		rec := e.Records.Groups[p.Group]
		return rec.TLS.Certified() || rec.UserList.Own == fleet.OwnUsersUsed && len(p.Keys) > 0
	}
	if why := e.Records.KeylessProxies(key.Newest(), needsKey); why != "" {
		return nil, errors.New("nothing was changed: " + why + ", with the same --key")
	}
	spec, err := reencryptSpec(e, key.For(key.Newest()))
	if err != nil {
		return nil, err
	}
	s.UI.Progress("note: " + KeepOldKey)
	question := fmt.Sprintf("The passwords of %s will be re-encrypted with the key %s. Continue?", text.Count(len(secrets), "group"), key.Newest())
	if err := s.Confirm(ctx, r.Yes, question); err != nil {
		return nil, err
	}
	op := s.NewOperation(fleet.OperationRekey, slices.Sorted(maps.Keys(e.Records.Groups)))
	op.Rotation = fleet.Rotation{Recipient: key.Newest(), Without: r.Without}
	return rotatePassword(ctx, e, op, spec, r.Waiting)
}

// decryptableSecrets reads all group secrets and fails unless key decrypts every one.
func decryptableSecrets(ctx context.Context, s *admin.Session, key secret.Key) ([]fleet.Secret, error) {
	prefix := fleet.KeysOf(s.Fleet).Secret("")
	entries, err := s.Consul.List(ctx, prefix, prefix)
	if err != nil {
		return nil, fmt.Errorf("reading the secrets of fleet %q: %w", s.Fleet, err)
	}
	var secrets []fleet.Secret
	for _, entry := range entries {
		if entry.Key == fleet.KeysOf(s.Fleet).Authority() { // the coordinator re-encrypts it before any group secret
			continue
		}
		sec, err := records.Decode[fleet.Secret](entry.Key, entry.Value)
		if err != nil {
			return nil, err
		}
		if _, err := key.Decrypt(sec.Sealed, sec.Recipient); err != nil {
			return nil, fmt.Errorf("decrypting the password of group %q: %w", sec.Group, err)
		}
		secrets = append(secrets, sec)
	}
	return secrets, nil
}

// reencryptSpec returns the spec record with its passwords re-encrypted for key, or nil if it has none.
// Passwords of serving groups are dropped, since their secrets hold them.
func reencryptSpec(e *admin.Editor, key secret.Key) (rec *fleet.SpecRecord, err error) {
	if len(e.Stored.Record.Passwords) == 0 {
		return rec, nil
	}
	next := e.Stored.Record
	next.Passwords = map[string]string{}
	for group, sealed := range e.Stored.Record.Passwords {
		if e.Records.Groups[group].Phase == fleet.PhaseServing {
			continue
		}
		if next.Passwords[group], err = key.Reencrypt(sealed); err != nil {
			return nil, fmt.Errorf("re-encrypting the password in the spec of group %q: %w", group, err)
		}
	}
	return &next, nil
}

// KeyMachineRequest is the request of [KeyMachine].
type KeyMachineRequest struct {
	Nodes   []string      `arg:"node,optional"`
	Dir     string        `flag:"dir,local" default:"." help:"<DIR> for the files"`
	Timeout time.Duration `flag:"timeout" default:"2m" help:"maximum <TIME> to wait for nodes that are already serving, such as 30s"`
}

// NodeKeys is the JSON of `key machine`.
type NodeKeys struct {
	Machines []NodeKey `json:"machines"`
}

// NodeKey is one entry of what `key machine` writes with -o json.
type NodeKey struct {
	Node string `json:"node"`
	KeyFile
	// Joined is true if the node has reported to the fleet.
	Joined bool `json:"-"`
}

// KeyMachine writes node keys, after the nodes that are already serving have saved their secrets for them.
func KeyMachine(ctx context.Context, c *admin.Client, r KeyMachineRequest, ui admin.UI) (_ *NodeKeys, err error) {
	s := c.Begin("key machine", ui)
	defer s.End(&err)
	if len(r.Nodes) == 0 {
		return nil, admin.Usagef("no nodes specified; for example: redfleet key machine n4 n5")
	}
	now, key, err := parentKey(ctx, s, admin.CheckName("node", r.Nodes...))
	if err != nil {
		return nil, err
	}
	nodes := slices.Compact(slices.Sorted(slices.Values(r.Nodes)))
	if groups := rotation.Unready(now, nodes); len(groups) > 0 {
		op := s.NewOperation(fleet.OperationNodeKeys, groups)
		op.Rotation.KeyNodes = nodes
		if op, err = s.Submit(ctx, op); err == nil {
			_, err = s.Follow(ctx, op, r.Timeout, admin.IsOpen, admin.IsDone)
		}
		if err != nil {
			return nil, fmt.Errorf("no key was written: %w", err)
		}
	}
	written := &NodeKeys{}
	for _, node := range nodes {
		own, err := key.OfNode(node)
		if err != nil {
			return nil, err
		}
		file, err := writeDerived(own, filepath.Join(r.Dir, node+".key"))
		if err != nil {
			return nil, err
		}
		_, joined := now.Reports[node]
		written.Machines = append(written.Machines, NodeKey{node, *file, joined})
	}
	return written, nil
}

// KeyProxyRequest is the request of [KeyProxy].
type KeyProxyRequest struct {
	File   string   `arg:"file"`
	Groups []string `flag:"group,csv" help:"<NAME> of a group that the key covers; repeatable (default: all)"`
}

// KeyProxy writes the key that a proxy needs for groups with TLS or named users.
func KeyProxy(ctx context.Context, c *admin.Client, r KeyProxyRequest, ui admin.UI) (_ *KeyFile, err error) {
	s := c.Begin("key proxy", ui)
	defer s.End(&err)
	_, key, err := parentKey(ctx, s, admin.CheckName("group", r.Groups...))
	if err == nil {
		key, err = join.ProxyKey(key, s.Fleet, r.Groups)
	}
	if err != nil {
		return nil, err
	}
	s.AuditRead(ctx, "")
	return writeDerived(key, r.File)
}

// KeyProofResult is the JSON of `key proof`.
type KeyProofResult struct {
	// Proof is the value of the header `Redfleet-Key-Proof`.
	Proof string `json:"proof"`
}

// KeyProof derives the credential that the API's admin commands need if Consul allows anonymous changes.
func KeyProof(ctx context.Context, c *admin.Client, _ struct{}, ui admin.UI) (_ *KeyProofResult, err error) {
	s := c.Begin("key proof", ui)
	defer s.End(&err)
	if s.Fleet, err = s.Target.FleetName(); err != nil {
		return nil, err
	}
	key, err := s.Target.FleetKey(ctx)
	if err != nil {
		return nil, err
	}
	return &KeyProofResult{key.Proof(s.Fleet)}, nil
}

// parentKey loads the fleet key for deriving other keys, and checks that it decrypts every secret.
func parentKey(ctx context.Context, s *admin.Session, invalid error) (now fleet.State, key secret.Key, _ error) {
	e, err := s.EditAfter(ctx, invalid)
	if err != nil {
		return now, key, err
	}
	if key, err = s.SealingKey(ctx, e.Records); err == nil {
		_, err = decryptableSecrets(ctx, s, key)
	}
	return e.Records, key.ForFleet(s.Fleet), err
}

// writeDerived writes key to path. An existing file is an error unless it holds the same key.
func writeDerived(key secret.Key, path string) (*KeyFile, error) {
	out := &KeyFile{File: path, Keys: key.Recipients(), Holder: key.Node()}
	err := os.MkdirAll(filepath.Dir(path), 0o700)
	if err == nil {
		err = key.WriteKey(path)
	}
	if err == nil {
		return out, nil
	} else if !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	if there, err := secret.LoadKey(path); err != nil || !slices.Equal(there.Recipients(), out.Keys) {
		return nil, fmt.Errorf("%s already exists with different content, and key files are never overwritten; choose another path", path)
	}
	return out, nil
}
