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
	"github.com/redfleet/redfleet/internal/secret"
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
		Short: "Write keys that open the passwords of one machine's groups alone",
		Long: `Writes NODE.key for each node. The machine uses it in the place of the fleet's key, and opens the secrets of its own groups
and no others. A machine that runs a coordinator still needs the fleet's key for that.

Where a node serves already, it first has the coordinator seal that node's secrets for the new key too, and waits until they
are on its disk. No server or sentinel is touched, and no password changes. The same fleet's key and name always give the
same key, so it can be run again.

Exit codes: 0 written · 1 refused · 6 Consul cannot be reached, or --timeout is over.`,
		Example: `  redfleet key machine n4 n5 --key shop/fleet.key --dir shop`,
		Args: func(_ *cobra.Command, nodes []string) error {
			if len(nodes) == 0 {
				return usagef("for which machines is not known; name their nodes, as in: redfleet key machine n4 n5")
			}
			if i := slices.IndexFunc(nodes, func(node string) bool { return !fleet.ValidName(node) }); i >= 0 {
				return usagef("%q cannot be the name of a node; names are lower-case letters, digits and hyphens", nodes[i])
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
	cmd.Flags().DurationVar(&m.patience.timeout, "timeout", 2*time.Minute, "how long to wait for nodes that serve, `TIME` as in 30s")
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
		return out, fmt.Errorf("%s is there already and holds something else, and a key is never written over; name another place", path)
	}
	return out, nil
}

func machineAdvice(w fleet.World, written []machineKey) string {
	var b strings.Builder
	for _, k := range written {
		name := filepath.Base(k.File)
		fmt.Fprintf(&b, "%s is the key of %s; copy it to that machine, and there:\n", k.File, k.Node)
		if _, joined := w.Reports[k.Node]; joined {
			fmt.Fprintf(&b, "  install -m 600 %s /etc/redfleet/fleet.key && systemctl restart redfleet-agent\n", name)
		} else {
			fmt.Fprintf(&b, "  redfleet join --key %s\n", name)
		}
	}
	return b.String() + "where a coordinator runs, it keeps the fleet's key: put the machine's elsewhere, and name it as key_file in agent.toml\n"
}
