package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/coordinator/adopt"
	"github.com/redfleet/redfleet/coordinator/operation/adoption"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
)

type adoptFlags struct {
	conn                 connection
	out                  output
	patience             patience
	ask                  adopt.Ask
	files                []string
	server               string
	all, dry, yes        bool
	leave, ignoreClients bool
	stdin                io.Reader
	stdout, stderr       io.Writer

	// key and passwords are set by readPasswords. passwords is keyed by digest.
	key       secret.Key
	passwords map[string]givenPassword
}

type givenPassword struct {
	file string
	word secret.Password
}

func newAdopt() *cobra.Command {
	var a adoptFlags
	cmd := &cobra.Command{
		Use:   "adopt GROUP",
		Short: "Take over a running Redis deployment that was set up manually or by Ansible",
		Long: `Takes over a master, its replicas and its sentinels from their existing systemd units, without restarting them or
dropping connections. redfleet must be installed and joined on each of their nodes, because the agents discover the
instances. --dry-run shows what was found, any reasons for refusal and the group's spec, without changing anything.
--all adopts every cluster and every master that a sentinel monitors. It skips refused groups and is safe to repeat.

A group keeps its password (pass it with --password-file), master name and settings. Each instance moves to redfleet's
own unit and directory at its next restart, whatever the cause; "redfleet status" shows which have moved. Restart one
at a time: replicas and sentinels first, the master last.

A Redis Cluster is adopted in the same way, and keeps its IDs, ports and slots. If the nodes run several groups, select
one by passing any of its instances with --server.

Sentinels that monitor several masters are not adopted. Each group gets its own sentinels on another port, and both
sets answer clients. Point the clients at the new port, then use --leave-shared to remove the group from the shared set.

Exit codes: 0 adopted, or the dry run found no problems · 1 refused (with --all, at least one group) · 5 the spec was
changed concurrently · 6 not completed within --timeout, or Consul is unreachable.`,
		Example: `  redfleet adopt sessions --dry-run
  redfleet adopt sessions --master-name mymaster --password-file /root/redis.password
  redfleet adopt carts --server 10.0.0.11:7000 --password-file /root/redis.password
  redfleet adopt --all --password-file /root/cache.password --password-file /root/queue.password --wait
  redfleet adopt --all --leave-shared --wait
  systemctl restart redis-server          # on one node: moves its server to a redfleet unit`,
		Args: func(cmd *cobra.Command, given []string) error {
			if a.all && len(given)+len(a.ask.MasterName) > 0 {
				return usagef("--all adopts every master under its own name; omit GROUP and --master-name")
			}
			if a.all {
				return nil
			}
			return args("GROUP")(cmd, given)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			a.ask.Group, a.stdin, a.stdout, a.stderr = strings.Join(args, ""), cmd.InOrStdin(), cmd.OutOrStdout(), cmd.ErrOrStderr()
			return a.run(cmd)
		},
	}
	a.conn.flags(cmd)
	a.conn.keyFlag(cmd)
	a.out.flag(cmd)
	a.patience.flags(cmd, untilDone, 10*time.Minute)
	f := cmd.Flags()
	f.BoolVar(&a.all, "all", false, "adopt every cluster and every master that a sentinel monitors")
	f.StringVar(&a.ask.MasterName, "master-name", "", "master `NAME` of the group, if the sentinels monitor several")
	f.StringVar(&a.server, "server", "", "`ADDRESS:PORT` of one of the group's servers, if there are several clusters")
	f.StringArrayVar(&a.files, "password-file", nil, "`FILE` with the group's current password; with --all, repeat for each password")
	f.IntVar(&a.ask.SentinelPort, "sentinel-port", 0, "first `PORT` for the new sentinels of groups with shared ones (default: the next "+
		"after the shared port)")
	f.BoolVar(&a.leave, "leave-shared", false, "remove an adopted group from the shared sentinels, once its clients use the new ones")
	f.BoolVar(&a.ignoreClients, "ignore-clients", false, "with --leave-shared: continue even if clients are connected to the shared sentinels")
	f.BoolVar(&a.dry, "dry-run", false, "show what was found and what would be done, without changing anything")
	f.BoolVar(&a.yes, "yes", false, "skip the confirmation prompt")
	return cmd
}

func (a *adoptFlags) check() error {
	at, err := netip.ParseAddrPort(a.server)
	if err == nil {
		a.ask.Server = fleet.Addr{Host: fleet.Host(at.Addr().String()), Port: int(at.Port())}
	}
	switch {
	case a.server != "" && (a.all || a.leave):
		return usagef("--server selects a single group to adopt; it cannot be combined with --all or --leave-shared")
	case a.server != "" && err != nil:
		return usagef("--server is %q; use the address and port of a server, such as 10.0.0.11:7000", a.server)
	case a.leave && (len(a.files) > 0 || a.ask.MasterName != "" || a.ask.SentinelPort != 0):
		return usagef("--leave-shared is a separate step after adoption; it cannot be combined with --password-file, --master-name or --sentinel-port")
	case a.ignoreClients && !a.leave:
		return usagef("--ignore-clients requires --leave-shared")
	case a.ask.SentinelPort < 0 || a.ask.SentinelPort > 65535:
		return usagef("--sentinel-port is %d; use a valid port, such as 26400", a.ask.SentinelPort)
	case !a.dry && !a.leave && len(a.files) == 0:
		return usagef("--password-file is missing: the group keeps its password, which is stored encrypted with the fleet key; for a " +
			"preview, use --dry-run")
	case !a.dry && a.out.json() && !a.yes:
		return usagef("cannot prompt for confirmation with -o json; add --yes")
	}
	return nil
}

func (a *adoptFlags) run(cmd *cobra.Command) error {
	if err := a.check(); err != nil {
		return err
	}
	e, err := a.conn.edit(cmd, "")
	if err != nil {
		return err
	}
	defer e.client.Close()
	if a.leave {
		return a.leaveShared(cmd.Context(), e)
	}
	if err := a.readPasswords(e); err != nil {
		return err
	}
	found, err := a.find(e)
	refused := refusedAdoption(found, a.all)
	found = slices.DeleteFunc(found, func(f adopt.Finding) bool { return len(f.Refused) > 0 })
	if err != nil || a.dry || len(found) == 0 {
		return errors.Join(err, refused)
	}
	if err := leaderAdopts(cmd.Context(), e.client, e.name, found); err != nil {
		return err
	}
	question := "Adopt this group?"
	if a.all {
		question = fmt.Sprintf("Adopt %s?", count(len(found), "group"))
	}
	if !a.yes && !confirmed(a.stdin, a.stdout, question) {
		return errors.New("nothing was changed")
	}
	asked, err := a.mark(cmd.Context(), e, found)
	if err == nil && !a.out.json() {
		_, err = fmt.Fprintf(a.stdout, "adopted; follow it with: redfleet status --fleet %s --watch\n", e.name)
	}
	if err == nil && a.patience.wait {
		err = a.await(cmd.Context(), e, asked)
	}
	return errors.Join(err, refused)
}

func (a *adoptFlags) readPasswords(e *editor) (err error) {
	a.ask.Fleet, a.passwords = e.name, map[string]givenPassword{}
	if len(a.files) == 0 {
		return nil
	}
	if a.key, err = a.conn.sealingKey(e.name, e.now); err != nil {
		return err
	}
	for _, file := range a.files {
		var p givenPassword
		if p.word, err = filesOf(a.conn.context()).Password(file); err != nil {
			return err
		}
		if p.file, err = filepath.Abs(file); err != nil {
			return err
		}
		digest := a.key.Digest(p.word)
		a.ask.Passwords, a.passwords[digest] = append(a.ask.Passwords, digest), p
	}
	return nil
}

// find evaluates the requested groups and prints the findings.
func (a *adoptFlags) find(e *editor) ([]adopt.Finding, error) {
	if !a.all {
		f := adopt.Find(e.now, a.ask)
		f.Spec.Password.File = a.passwords[f.Password].file
		if a.out.json() {
			return []adopt.Finding{f}, writeJSON(a.stdout, f)
		}
		return []adopt.Finding{f}, view.Adoption(a.stdout, f, style(a.stdout))
	}
	s := adopt.All(e.now, a.ask)
	for i, f := range s.Groups {
		s.Groups[i].Spec.Password.File = a.passwords[f.Password].file
	}
	var err error
	if a.out.json() {
		err = writeJSON(a.stdout, s)
	} else {
		err = view.Survey(a.stdout, s, style(a.stdout))
	}
	if err == nil && len(s.Groups)+len(s.Adopted) == 0 {
		err = errors.New("no agent reports a cluster instance or a sentinel that monitors a master; install and join redfleet on every " +
			"node: the agents scan the units named redis*, valkey* and sentinel* every 30 s")
	}
	return s.Groups, err
}

// mark adds the groups to the spec with their adoption operations, in batches that fit a
// transaction.
func (a *adoptFlags) mark(ctx context.Context, e *editor, found []adopt.Finding) (asked []fleet.Request, err error) {
	for some := range slices.Chunk(found, admin.GroupsPerRequest) {
		if len(asked) > 0 {
			if err := e.read(ctx); err != nil {
				return asked, err
			}
		}
		rec := e.now.Spec
		var requests []fleet.Request
		for _, f := range some {
			sealed, err := secret.Seal(a.key.Recipient(), a.passwords[f.Password].word)
			if err != nil {
				return asked, err
			}
			next := adopt.Record(rec, e.name, f, sealed)
			rec, requests = &next, append(requests, adoption.Made(ulid.Make().String(), who(ctx), time.Now(), f.Group))
		}
		if err := e.write(ctx, *rec, requests...); err != nil {
			return asked, err
		}
		asked = append(asked, requests...)
	}
	return asked, nil
}

func refusedAdoption(found []adopt.Finding, all bool) error {
	var errs []error
	for _, f := range found {
		switch {
		case len(f.Refused) == 0:
		case all:
			errs = append(errs, fmt.Errorf("group %s cannot be adopted and was skipped:\n  %s", f.Group, strings.Join(f.Refused, "\n  ")))
		default:
			errs = append(errs, fmt.Errorf("group %s cannot be adopted; nothing was changed:\n  %s", f.Group, strings.Join(f.Refused, "\n  ")))
		}
	}
	return errors.Join(errs...)
}
