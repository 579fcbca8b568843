package admin

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/redfleet/redfleet/admin/join"
	"github.com/redfleet/redfleet/coordinator/operation/rotation"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// KeyMachineRequest is the request of [Client.KeyMachine].
type KeyMachineRequest struct {
	Nodes   []string      `arg:"node,optional"`
	Dir     string        `flag:"dir,local" default:"." help:"<FOLDER> for the files"`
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
func (c *Client) KeyMachine(ctx context.Context, r KeyMachineRequest, ui UI) (_ *NodeKeys, err error) {
	s := c.Begin("key machine", ui)
	defer s.end(&err)
	if len(r.Nodes) == 0 {
		return nil, Usagef("no nodes specified; for example: redfleet key machine n4 n5")
	}
	now, key, err := s.parentKey(ctx, CheckName("node", r.Nodes...))
	if err != nil {
		return nil, err
	}
	nodes := slices.Compact(slices.Sorted(slices.Values(r.Nodes)))
	if groups := rotation.Unready(now, nodes); len(groups) > 0 {
		op := s.newOperation(fleet.RequestMachineKeys, groups)
		op.Rotation.Machines = nodes
		if op, err = s.submit(ctx, op); err == nil {
			_, err = s.follow(ctx, op, r.Timeout, isOpen, isDone)
		}
		if err != nil {
			return nil, fmt.Errorf("no key was written: %w", err)
		}
	}
	written := &NodeKeys{}
	for _, node := range nodes {
		own, err := key.OfMachine(node)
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

// KeyProxyRequest is the request of [Client.KeyProxy].
type KeyProxyRequest struct {
	File   string   `arg:"file"`
	Groups []string `flag:"group,csv" help:"<NAME> of a group that the key covers; repeatable (default: all)"`
}

// KeyProxy writes the key that a proxy needs for groups with TLS or named users.
func (c *Client) KeyProxy(ctx context.Context, r KeyProxyRequest, ui UI) (_ *KeyFile, err error) {
	s := c.Begin("key proxy", ui)
	defer s.end(&err)
	_, key, err := s.parentKey(ctx, CheckName("group", r.Groups...))
	if err == nil {
		key, err = join.ProxyKey(key, s.name, r.Groups)
	}
	if err != nil {
		return nil, err
	}
	return writeDerived(key, r.File)
}

// parentKey loads the fleet key for deriving other keys, and checks that it decrypts every secret.
func (s *Session) parentKey(ctx context.Context, invalid error) (now fleet.World, key secret.Key, _ error) {
	e, err := s.editAfter(ctx, invalid)
	if err != nil {
		return now, key, err
	}
	if key, err = s.sealingKey(ctx, e.now); err == nil {
		_, err = s.decryptableSecrets(ctx, key)
	}
	return e.now, key.ForFleet(s.name), err
}

// writeDerived writes key to path. An existing file is an error unless it holds the same key.
func writeDerived(key secret.Key, path string) (*KeyFile, error) {
	out := &KeyFile{File: path, Keys: key.Recipients(), Holder: key.Machine()}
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
