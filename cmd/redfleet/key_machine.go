package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/coordinator/operation/rotation"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// machineKey is one entry of what `key machine` writes with -o json.
type machineKey struct {
	Node string `json:"node"`
	keyFile
}

type machineKeys struct {
	rotator
	dir string
}

func newKeyMachine() *cobra.Command {
	var m machineKeys
	cmd := &cobra.Command{
		Use:   "machine NODE...",
		Short: "Generate node keys, which decrypt only the secrets of one node's groups",
		Long: `Writes a node key, NODE.key, for each node. It replaces the fleet key on that node and decrypts only the
secrets of the node's own groups. A coordinator on the same host still needs the fleet key.

If the node is already serving, the coordinator first encrypts its secrets for the new key too, and the command waits
until the node has saved them. Servers, sentinels and passwords are not affected. The same fleet key and node name
always produce the same key, so the command is safe to repeat.

Exit codes: 0 written · 1 refused · 6 cannot reach Consul, or --timeout expired.`,
		Example: `  redfleet key machine n4 n5 --key shop/fleet.key --dir shop`,
		Args: func(_ *cobra.Command, nodes []string) error {
			if len(nodes) == 0 {
				return usagef("no nodes specified; for example: redfleet key machine n4 n5")
			}
			if i := slices.IndexFunc(nodes, func(node string) bool { return !fleet.ValidName(node) }); i >= 0 {
				return usagef("%q is not a valid node name; use lower-case letters, digits and hyphens", nodes[i])
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, nodes []string) error {
			return m.run(cmd, slices.Compact(slices.Sorted(slices.Values(nodes))))
		},
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	m.conn.flags(cmd)
	m.conn.keyFlag(cmd)
	m.out.flag(cmd)
	cmd.Flags().StringVar(&m.dir, "dir", ".", "`FOLDER` for the files")
	cmd.Flags().DurationVar(&m.patience.timeout, "timeout", 2*time.Minute, "maximum `TIME` to wait for nodes that are already serving, such as 30s")
	_ = cmd.MarkFlagDirname("dir")
	return cmd
}

func (m *machineKeys) run(cmd *cobra.Command, nodes []string) error {
	e, err := m.conn.edit(cmd, "")
	if err != nil {
		return err
	}
	defer e.client.Close()
	key, err := fleetsKey(cmd, e)
	if err != nil {
		return err
	}
	if groups := rotation.Unready(e.now, nodes); len(groups) > 0 {
		if err := m.conn.admit(nil); err != nil {
			return err
		}
		m.how.Machines = nodes
		made, err := m.write(cmd.Context(), e, m.request(who(cmd.Context()), fleet.RequestMachineKeys, groups), nil)
		if err == nil {
			_, err = m.follow(cmd, e, made)
		}
		if err != nil {
			return fmt.Errorf("no key was written: %w", err)
		}
	}
	var written []machineKey
	for _, node := range nodes {
		own, err := key.OfMachine(node)
		if err != nil {
			return err
		}
		file, err := writeDerived(own, filepath.Join(m.dir, node+".key"))
		if err != nil {
			return err
		}
		written = append(written, machineKey{node, file})
	}
	if m.out.json() {
		return writeJSON(cmd.OutOrStdout(), map[string][]machineKey{"machines": written})
	}
	_, err = fmt.Fprint(cmd.OutOrStdout(), machineAdvice(e.now, written))
	return err
}

// fleetsKey loads the fleet key for deriving other keys, and checks that it decrypts every secret.
func fleetsKey(cmd *cobra.Command, e *editor) (secret.Key, error) {
	key, err := e.conn.sealingKey(e.name, e.now)
	if err == nil {
		_, err = openedBy(cmd, e, key)
	}
	return key.ForFleet(e.name), err
}

// writeDerived writes key to path. An existing file is an error unless it holds the same key.
func writeDerived(key secret.Key, path string) (keyFile, error) {
	out := keyFile{File: path, Keys: key.Recipients()}
	err := os.MkdirAll(filepath.Dir(path), 0o700)
	if err == nil {
		err = key.WriteKey(path)
	}
	if !errors.Is(err, fs.ErrExist) {
		return out, err
	}
	if there, err := secret.LoadKey(path); err != nil || !slices.Equal(there.Recipients(), out.Keys) {
		return out, fmt.Errorf("%s already exists with different content, and key files are never overwritten; choose another path", path)
	}
	return out, nil
}

func machineAdvice(w fleet.World, written []machineKey) string {
	var b strings.Builder
	for _, k := range written {
		name := filepath.Base(k.File)
		fmt.Fprintf(&b, "%s is the node key of %s; copy it to that node and run:\n", k.File, k.Node)
		if _, joined := w.Reports[k.Node]; joined {
			fmt.Fprintf(&b, "  install -m 600 %s /etc/redfleet/fleet.key && systemctl restart redfleet-agent\n", name)
		} else {
			fmt.Fprintf(&b, "  redfleet join --key %s\n", name)
		}
	}
	return b.String() + "a coordinator still needs the fleet key: on its host, install the node key at another path and set key_file in agent.toml\n"
}
