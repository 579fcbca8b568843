package security

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin/security"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/internal/escape"
)

func newKey(app *cmdutil.App) *cobra.Command {
	return cmdutil.Parent(&cobra.Command{
		Use:   "key",
		Short: "Rotate the fleet key, and generate keys for nodes and proxies",
		Long: `The fleet key decrypts the group passwords. Key rotation has three steps. After the first and the last, you copy a file
to each host, because redfleet never transmits a key. Servers, sentinels and passwords are not affected.

Existing backups are not re-encrypted. Keep the old key as long as you keep them.`,
		Example: `  redfleet key new both.key                  # copy it to each host
  redfleet key rotate --key both.key --wait
  redfleet key drop new.key --key both.key   # copy it to each host`,
	}, newKeyNew(app), newKeyRotate(app), newKeyDrop(app), newKeyMachine(app), newKeyProxy(app), newKeyProof(app))
}

func newKeyProof(app *cmdutil.App) *cobra.Command {
	render := func(t *cmdutil.Terminal, r *security.KeyProofResult) error { return t.Printf("%s\n", r.Proof) }
	return cmdutil.Define(app, security.KeyProof, render, cmdutil.Options{Key: true}, &cobra.Command{
		Use:   "proof",
		Short: "Print the proof of the fleet key, for the API and web UI without Consul ACLs",
		Long: `If Consul allows anonymous changes, the API's admin commands need proof of the fleet key. The command line sends it
automatically. Other clients send this output in the header Redfleet-Key-Proof. For the web UI, append #proof= and the
output to its URL.

The proof does not reveal the key, but it gives the admin role until the key is replaced. Keep it private.`,
		Example: `  redfleet key proof`,
	})
}

// copyKey explains how to copy a key manually. If it were sent through Consul, the old key could
// decrypt it.
const copyKey = `every fleet host and wherever operators keep the key; on each host, run:
  install -m 600 %s /etc/redfleet/fleet.key
  systemctl try-restart redfleet-agent redfleet-coordinator
`

// printKeyFile returns a renderer that describes the file's content, how to copy it, and the next step.
func printKeyFile(content, next string) func(*cmdutil.Terminal, *security.KeyFile) error {
	return func(t *cmdutil.Terminal, k *security.KeyFile) error {
		var own string
		if len(k.NodeKeys) > 0 {
			own = fmt.Sprintf("for nodes with node keys, generate new ones instead: redfleet key machine %s --key %s --dir %[2]s.machines\n",
				strings.Join(k.NodeKeys, " "), escape.Shell(k.File))
		}
		return t.Printf("%s contains %s %s\ncopy it to "+copyKey+"%s%s\n", k.File, content, k.Keys[len(k.Keys)-1],
			escape.Shell(k.File), own, next)
	}
}

func newKeyNew(app *cmdutil.App) *cobra.Command {
	render := printKeyFile("the current fleet key and the new key", "then: redfleet key rotate --wait")
	return cmdutil.Define(app, security.KeyNew, render, cmdutil.Options{Key: true}, &cobra.Command{
		Use:     "new FILE",
		Short:   "Write a key file with the current fleet key and a new key",
		Long:    `Generates a new key and writes it to FILE together with the current key. The fleet is not changed.`,
		Example: `  redfleet key new both.key`,
	})
}

func newKeyDrop(app *cmdutil.App) *cobra.Command {
	render := printKeyFile("only the new key",
		security.KeepOldKey+"\nanyone with the old key may know the passwords; to change them: redfleet credentials rotate GROUP")
	return cmdutil.Define(app, security.KeyDrop, render, cmdutil.Options{Key: true}, &cobra.Command{
		Use:   "drop FILE",
		Short: "Write a key file without the old key, once it is no longer needed",
		Long: `Writes only the new key to FILE. This is refused while any secret in Consul or on a node's disk may still be encrypted
with the old key. The fleet is not changed.`,
		Example: `  redfleet key drop new.key`,
	})
}

func newKeyRotate(app *cmdutil.App) *cobra.Command {
	return defineRotation(app, security.KeyRotate, true, &cobra.Command{
		Use:   "rotate",
		Short: "Re-encrypt all secrets with the new key",
		Long: `The coordinator re-encrypts each group's password with the newer key in the key file, and each agent saves the result
to disk. The rotation is refused unless every agent has the new key, and every running proxy that needs a proxy key has
one derived from it. It waits until the coordinator has the new key.`,
		Example: `  redfleet key rotate --key both.key --wait`,
	})
}

func newKeyMachine(app *cmdutil.App) *cobra.Command {
	cmd := cmdutil.Define(app, security.KeyMachine, printNodeKeys, cmdutil.Options{Key: true}, &cobra.Command{
		Use:   "machine NODE...",
		Short: "Generate node keys, which decrypt only the secrets of one node's groups",
		Long: `Writes a node key, NODE.key, for each node. It replaces the fleet key on that node and decrypts only the
secrets of the node's own groups. A coordinator on the same host still needs the fleet key.

If the node is already serving, the coordinator first encrypts its secrets for the new key too, and the command waits
until the node has saved them. Servers, sentinels and passwords are not affected. The same fleet key and node name
always produce the same key, so the command is safe to repeat.

Exit codes: 0 written · 1 refused · 6 cannot reach Consul, or --timeout expired.`,
		Example:           `  redfleet key machine n4 n5 --key shop/fleet.key --dir shop`,
		ValidArgsFunction: cobra.NoFileCompletions,
	})
	_ = cmd.MarkFlagDirname("dir") // the flag exists
	return cmd
}

func printNodeKeys(t *cmdutil.Terminal, keys *security.NodeKeys) error {
	var lines []string
	for _, k := range keys.Machines {
		install := "  redfleet join --key " + escape.Shell(filepath.Base(k.File))
		if k.Joined {
			install = "  install -m 600 " + escape.Shell(filepath.Base(k.File)) + " /etc/redfleet/fleet.key && systemctl restart redfleet-agent"
		}
		lines = append(lines, fmt.Sprintf("%s is the node key of %s; copy it to that node and run:", k.File, k.Node), install)
	}
	return t.Lines(append(lines,
		"a coordinator still needs the fleet key: on its host, install the node key at another path and set key_file in agent.toml")...)
}

func newKeyProxy(app *cmdutil.App) *cobra.Command {
	return cmdutil.Define(app, security.KeyProxy, printProxyKey, cmdutil.Options{Key: true}, &cobra.Command{
		Use:   "proxy FILE",
		Short: "Generate the key that a proxy needs for groups with TLS or named users",
		Long: `A proxy uses this key to create its certificates for servers and clients, and to log in as its own user. The key
decrypts no other password.

It covers all current and future groups, unless you limit it with --group. Any number of proxies can share it.
The fleet is not changed.`,
		Example: `  redfleet key proxy proxy.key
  redfleet key proxy app1.key --group sessions`,
	})
}

func printProxyKey(t *cmdutil.Terminal, k *security.KeyFile) error {
	return t.Printf("%s is the key of a %s; copy it to each such proxy host and run:\n"+
		"  install -m 600 %[3]s /etc/redfleet/proxy.key && systemctl try-restart redfleet-proxy\n"+
		"or, for a new proxy: redfleet join --proxy --proxy-key %[3]s\n",
		k.File, strings.Replace(k.Holder, ":", "", 1), escape.Shell(k.File))
}
