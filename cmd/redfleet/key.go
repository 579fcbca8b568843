package main

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/coordinator/operation/rotation"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// copyKey explains how to copy a key manually. If it were sent through Consul, the old key could
// decrypt it.
const copyKey = `every fleet host and wherever operators keep the key; on each host, run:
  install -m 600 %s /etc/redfleet/fleet.key
  systemctl try-restart redfleet-agent redfleet-coordinator
`

// keepOldKey is printed before the old key is retired, because backups are not re-encrypted.
const keepOldKey = "existing backups remain encrypted with the old key: keep a copy of it as long as you keep them, and pass it with --old-key"

func newKey() *cobra.Command {
	cmd := family(&cobra.Command{
		Use:   "key",
		Short: "Rotate the fleet key, and generate keys for nodes and proxies",
		Long: `The fleet key decrypts the group passwords. Key rotation has three steps. After the first and the last, you copy a file
to each host, because redfleet never transmits a key. Servers, sentinels and passwords are not affected.

Existing backups are not re-encrypted. Keep the old key as long as you keep them.`,
		Example: `  redfleet key new both.key                  # copy it to each host
  redfleet key rotate --key both.key --wait
  redfleet key drop new.key --key both.key   # copy it to each host`,
	})
	cmd.AddCommand(newKeyNew(), newKeyRotate(), newKeyDrop(), newKeyMachine(), newKeyProxy())
	return cmd
}

// keyFile is what `key new` and `key drop` write with -o json.
type keyFile struct {
	File string `json:"file"`
	// Keys lists the file's public keys, oldest first.
	Keys []string `json:"keys"`
}

// keyWriter sets up a command that only writes the key that next returns. holds and then are
// printed before and after the copying instructions.
func keyWriter(cmd *cobra.Command, holds, then string, next func(e *editor, key secret.Key, secrets []fleet.Secret, without []string) (secret.Key, error)) *cobra.Command {
	var conn connection
	var out output
	var without []string
	conn.flags(cmd)
	conn.keyFlag(cmd)
	out.flag(cmd)
	withoutFlag(cmd, &without)
	cmd.Args = args("FILE")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		key, err := conn.loadKey()
		if err != nil {
			return err
		}
		e, err := openWithout(cmd, &conn, without)
		if err != nil {
			return err
		}
		defer e.client.Close()
		secrets, err := openedBy(cmd, e, key)
		if err != nil {
			return err
		}
		if key, err = next(e, key, secrets, without); err != nil {
			return fmt.Errorf("nothing was written: %w", err)
		}
		if err = key.ForFleet(e.name).WriteKey(args[0]); errors.Is(err, fs.ErrExist) {
			return fmt.Errorf("nothing was written: %s already exists, and key files are never overwritten; choose another file", args[0])
		} else if err != nil {
			return err
		}
		if out.json() {
			return writeJSON(cmd.OutOrStdout(), keyFile{File: args[0], Keys: key.Recipients()})
		}
		_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s contains %s %s\ncopy it to "+copyKey+"%s%s\n", args[0], holds, key.Newest(), args[0], ownKeys(e.now, args[0]), then)
		return err
	}
	return cmd
}

// ownKeys returns a note on nodes with their own keys, which must not get the fleet key.
func ownKeys(w fleet.World, file string) string {
	nodes := slices.DeleteFunc(slices.Sorted(maps.Keys(w.Reports)), func(node string) bool { return !w.Reports[node].Report.OwnKey })
	if len(nodes) == 0 {
		return ""
	}
	return fmt.Sprintf("for nodes with node keys, generate new ones instead: redfleet key machine %s --key %s --dir %[2]s.machines\n", strings.Join(nodes, " "), file)
}

func newKeyNew() *cobra.Command {
	return keyWriter(&cobra.Command{
		Use:     "new FILE",
		Short:   "Write a key file with the current fleet key and a new key",
		Long:    `Generates a new key and writes it to FILE together with the current key. The fleet is not changed.`,
		Example: `  redfleet key new both.key`,
	}, "the current fleet key and the new key", "then: redfleet key rotate --wait", func(e *editor, key secret.Key, secrets []fleet.Secret, without []string) (secret.Key, error) {
		if nodes := rotation.Older(e.now, without); len(nodes) > 0 {
			return key, fmt.Errorf("no agent that supports a file with two keys has reported from %s, so servers could not start there; "+
				"upgrade redfleet there first", strings.Join(nodes, ", "))
		}
		key = key.For(e.now.Control.Recipient)
		if len(key.Recipients()) > 1 {
			if why := rotation.Needed(e.now, secrets, key.Recipient(), without); why != "" {
				return key, errors.New("the file already contains two keys, and both are still needed: " + why)
			}
		}
		return key.Renewed()
	})
}

func newKeyDrop() *cobra.Command {
	return keyWriter(&cobra.Command{
		Use:   "drop FILE",
		Short: "Write a key file without the old key, once it is no longer needed",
		Long: `Writes only the new key to FILE. This is refused while any secret in Consul or on a node's disk may still be encrypted
with the old key. The fleet is not changed.`,
		Example: `  redfleet key drop new.key`,
	}, "only the new key", keepOldKey+"\nanyone with the old key may know the passwords; to change them: redfleet credentials rotate GROUP", func(e *editor, key secret.Key, secrets []fleet.Secret, without []string) (secret.Key, error) {
		if len(key.Recipients()) == 1 {
			return key, errors.New("the key file contains only one key; use --key with the file created by redfleet key new")
		}
		if why := rotation.Needed(e.now, secrets, key.Newest(), without); why != "" {
			return key, errors.New("the old key is still needed: " + why)
		}
		return key.For(key.Newest()).Alone(), nil
	})
}

func newKeyRotate() *cobra.Command {
	var r rotator
	cmd := &cobra.Command{
		Use:   "rotate",
		Short: "Re-encrypt all secrets with the new key",
		Long: `The coordinator re-encrypts each group's password with the newer key in the key file, and each agent saves the result
to disk. The rotation is refused unless every agent has the new key, and waits until the coordinator has it.` + rotationExits,
		Example: `  redfleet key rotate --key both.key --wait`,
		Args:    args(),
		RunE:    func(cmd *cobra.Command, _ []string) error { return r.rekey(cmd) },
	}
	r.flags(cmd, untilDone)
	r.conn.keyFlag(cmd)
	return cmd
}

func (r *rotator) rekey(cmd *cobra.Command) error {
	if err := r.conn.admit(nil); err != nil {
		return err
	}
	key, err := r.conn.loadKey()
	if err != nil {
		return err
	}
	e, err := r.open(cmd)
	if err != nil {
		return err
	}
	defer e.client.Close()
	secrets, err := openedBy(cmd, e, key)
	if err != nil {
		return err
	}
	r.how.Recipient = key.Newest()
	if len(key.Recipients()) == 1 && rotation.Needed(e.now, secrets, key.Newest(), nil) == "" {
		return errors.New("nothing was changed: the key file contains only the current key; run redfleet key new FILE first, then pass " +
			"that file with --key")
	}
	if why := rotation.Lacking(e.now, key.Newest(), r.how.Without); why != "" {
		return errors.New("nothing was changed: " + why)
	}
	needsKey := func(p fleet.ProxyGroup) bool { // a proxy without a key uses its clients' password
		rec := e.now.Groups[p.Group]
		return rec.TLS.Certified() || rec.Roster.Own == fleet.OwnUsersUsed && len(p.Keys) > 0
	}
	if why := e.now.KeylessProxies(key.Newest(), needsKey); why != "" {
		return errors.New("nothing was changed: " + why + ", with the same --key")
	}
	spec, err := resealed(e, key.For(key.Newest()))
	if err != nil {
		return err
	}
	fmt.Fprintln(cmd.ErrOrStderr(), "note: "+keepOldKey)
	question := fmt.Sprintf("The passwords of %s will be re-encrypted with the key %s. Continue?", count(len(secrets), "group"), key.Newest())
	return r.ask(cmd, e, question, r.request(who(cmd.Context()), fleet.RequestRekey, slices.Sorted(maps.Keys(e.now.Groups))), spec)
}

// openedBy reads all group secrets and fails unless key decrypts every one.
func openedBy(cmd *cobra.Command, e *editor, key secret.Key) ([]fleet.Secret, error) {
	folder := fleet.KeysOf(e.name).Secret("")
	entries, err := e.client.List(cmd.Context(), folder, folder)
	if err != nil {
		return nil, fmt.Errorf("reading the secrets of fleet %q: %w", e.name, err)
	}
	var secrets []fleet.Secret
	for _, entry := range entries {
		if entry.Key == fleet.KeysOf(e.name).Authority() { // the coordinator re-encrypts it before any group secret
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

// resealed returns the spec record with its passwords re-encrypted for key, or nil if it has none.
// Passwords of serving groups are dropped, since their secrets hold them.
func resealed(e *editor, key secret.Key) (rec *fleet.SpecRecord, err error) {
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
