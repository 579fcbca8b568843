// Package data defines the commands that back up, restore, import and adopt data, and that recover Consul's records.
package data

import (
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin/data"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/coordinator/adopt"
)

// Commands returns the top-level commands of this group.
func Commands(app *cmdutil.App) []*cobra.Command {
	return []*cobra.Command{newBackup(), newBackupLog(), newRestore(), newImport(), newAdopt(app), newRecover()}
}

func newAdopt(app *cmdutil.App) *cobra.Command {
	options := cmdutil.Options{Key: true, Documents: []any{adopt.Finding{}, adopt.Survey{}, data.SharedSentinels{}}}
	return cmdutil.Define(app, data.Adopt, cmdutil.Nothing[data.AdoptResult], options, &cobra.Command{
		Use:   "adopt GROUP",
		Short: "Take over a running Redis deployment that was set up manually or by Ansible",
		Long: `Takes over a master, its replicas and its sentinels from their existing systemd units, without restarting them or
dropping connections. redfleet must be installed and joined on each of their nodes, because the agents discover the
instances. --dry-run shows what was found, any reasons for refusal and the group's spec, without changing anything.
--all adopts every cluster and every master that a sentinel monitors. It skips refused groups and is safe to repeat.

A group keeps its password (pass it with --password-file), master name and settings. Each instance moves to redfleet's
own unit and directory at its next restart, whatever the cause; "redfleet status" shows which have moved.
"redfleet restart GROUP" moves them all, one at a time and with a switchover.

ACL users keep their rules and passwords, of which redfleet stores the hashes, encrypted. The user "default" must be
enabled, with one password, and disabled commands become its rules. Users cannot change until every instance has moved.

A TLS-only group keeps its CA, its certificate files and tls-auth-clients. If it requires client certificates, pass one
with --client-cert. redfleet stores it encrypted, and uses it until "redfleet tls new-issuer".

A Redis Cluster is adopted in the same way, and keeps its IDs, ports and slots. If the nodes run several groups, select
one by passing any of its instances with --server.

Sentinels that monitor several masters are not adopted. Each group gets its own sentinels on another port, and both
sets answer clients. Point the clients at the new port, then use --leave-shared to remove the group from the shared set.

Exit codes: 0 adopted, or the dry run found no problems · 1 refused (with --all, at least one group) · 2 not confirmed ·
5 the spec was changed concurrently · 6 not completed within --timeout, or Consul is unreachable.`,
		Example: `  redfleet adopt sessions --dry-run
  redfleet adopt sessions --master-name mymaster --password-file /root/redis.password
  redfleet adopt carts --server 10.0.0.11:7000 --password-file /root/redis.password
  redfleet adopt --all --password-file /root/cache.password --password-file /root/queue.password --wait
  redfleet adopt sessions --password-file /root/redis.password --client-cert admin.crt --client-key admin.key
  redfleet adopt --all --leave-shared --wait
  redfleet restart sessions --wait        # moves the instances to redfleet's units`,
	})
}
