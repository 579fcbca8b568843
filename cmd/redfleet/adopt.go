package main

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/coordinator/adopt"
	"github.com/redfleet/redfleet/coordinator/operation/adoption"
	"github.com/redfleet/redfleet/internal/secret"
	"github.com/redfleet/redfleet/internal/view"
)

// adoptFlags are the verb's.
type adoptFlags struct {
	conn           connection
	out            output
	group, master  string
	password       string
	dry, yes       bool
	stdin          io.Reader
	stdout, stderr io.Writer
}

func newAdopt() *cobra.Command {
	var a adoptFlags
	cmd := &cobra.Command{
		Use:   "adopt GROUP",
		Short: "Take over a group that was built by hand, as it runs",
		Long: `Takes over a master, its replicas and its sentinels that run under the distribution's units, without a restart
and without a lost connection. redfleet must be installed and joined on each of their machines: the agents tell
what runs there. --dry-run shows what was found, what would be refused and why, and the group's spec, and
changes nothing.

The group keeps its password, which --password-file names, its master name and its settings. Each instance moves
to redfleet's own unit and folder when it is restarted next, by whomever; "redfleet status" says which have.
Restart one at a time: replicas and sentinels first, the master last.

Exit codes: 0 adopted, or the dry run found nothing against it · 1 refused · 5 somebody else changed the spec
just now · 6 Consul cannot be reached.`,
		Example: `  redfleet adopt sessions --dry-run
  redfleet adopt sessions --master-name mymaster --password-file /root/redis.password
  systemctl restart redis-sentinel        # on one machine: this sentinel moves
  redfleet status`,
		Args: args("GROUP"),
		RunE: func(cmd *cobra.Command, args []string) error {
			a.group, a.stdin, a.stdout, a.stderr = args[0], cmd.InOrStdin(), cmd.OutOrStdout(), cmd.ErrOrStderr()
			return a.run(cmd)
		},
	}
	a.conn.flags(cmd)
	a.conn.keyFlag(cmd)
	a.out.flag(cmd)
	f := cmd.Flags()
	f.StringVar(&a.master, "master-name", "", "`NAME` under which the sentinels watch the group, where they watch several")
	f.StringVar(&a.password, "password-file", "", "`FILE` with the group's password, as it is now")
	f.BoolVar(&a.dry, "dry-run", false, "show what was found and what would be done, and change nothing")
	f.BoolVar(&a.yes, "yes", false, "do not ask")
	return cmd
}

func (a *adoptFlags) run(cmd *cobra.Command) error {
	switch {
	case !a.dry && a.password == "":
		return usagef("--password-file is missing: the group keeps its password, which is sealed with the fleet's key; for a look, --dry-run")
	case !a.dry && a.out.json() && !a.yes:
		return usagef("redfleet adopt asks before it changes anything, which -o json leaves no room for; give --yes too")
	}
	e, err := a.conn.edit(cmd, "")
	if err != nil {
		return err
	}
	defer e.client.Close()
	ask := adopt.Ask{Fleet: e.name, Group: a.group, MasterName: a.master}
	var key secret.Key
	var password secret.Password
	if a.password != "" {
		if key, err = a.conn.sealingKey(e.name, e.now); err != nil {
			return err
		}
		if password, err = secret.ReadPasswordFile(a.password); err != nil {
			return err
		}
		ask.Password = key.Digest(password)
	}
	found := adopt.Find(e.now, ask)
	if a.password != "" {
		if found.Spec.Password.File, err = filepath.Abs(a.password); err != nil {
			return err
		}
	}
	if err := a.show(found); err != nil || len(found.Refused) > 0 {
		return errors.Join(err, refusedAdoption(found))
	}
	if a.dry {
		return nil
	}
	if !a.yes && !confirmed(a.stdin, a.stdout, "Adopt this group?") {
		return errors.New("nothing was changed")
	}
	sealed, err := secret.Seal(key.Recipient(), password)
	if err != nil {
		return err
	}
	r := adoption.Made(ulid.Make().String(), who(), time.Now(), a.group)
	if err := e.write(cmd.Context(), adopt.Record(e.now.Spec, e.name, found, sealed), r); err != nil {
		return err
	}
	if a.out.json() {
		return nil
	}
	_, err = fmt.Fprintf(a.stdout, "adopted; follow it with: redfleet status --fleet %s --watch\n", e.name)
	return err
}

func (a *adoptFlags) show(f adopt.Finding) error {
	if a.out.json() {
		return writeJSON(a.stdout, f)
	}
	return view.Adoption(a.stdout, f, style(a.stdout))
}

func refusedAdoption(f adopt.Finding) error {
	if len(f.Refused) == 0 {
		return nil
	}
	return fmt.Errorf("group %s cannot be adopted as it is; nothing was changed:\n  %s", f.Group, strings.Join(f.Refused, "\n  "))
}
