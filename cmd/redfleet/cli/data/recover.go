package data

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/google/renameio/v2"
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/coordinator/recovery"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// recoverTimeout bounds the writes in case Consul stops responding.
const recoverTimeout = 2 * time.Minute

type recoverFlags struct {
	conn          cmdutil.Connection
	out           cmdutil.Format
	spec, specOut string
	without       []string
	yes           bool
}

func newRecover() *cobra.Command {
	var r recoverFlags
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Rebuild lost Consul records from the agents' local state",
		Long: `Use this for disaster recovery if Consul has permanently lost its data and you have no snapshot. Agents store their last
goals, identities and encrypted passwords, and offer them to a Consul that has no record of their fleet. recover shows
what was offered, what is missing and what it would write, then prompts for confirmation. Coordinators and agents
resume with the same identities, passwords and goals. Redis is not restarted.

The spec is rebuilt from the goals, which do not include password file names, the preferred initial master or
[group.backup]. Use --spec FILE to store your own spec instead; it must be consistent with the goals.

Recovery requires an offer from every node of every group, except nodes listed in --without. An interrupted run can be
repeated. Coordinators can stay running, because they write nothing until the fleet's records exist.

Exit codes: 0 rebuilt · 1 refused · 2 not confirmed · 5 another recovery is in progress, or records were written
concurrently · 6 cannot reach Consul.`,
		Example: `  redfleet recover
  redfleet recover --spec fleet.toml --yes
  redfleet recover --without n3 --spec-out fleet.toml`,
		Args: cmdutil.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error { return r.run(cmd) },
	}
	r.conn.AddFlags(cmd)
	r.conn.AddKeyFlag(cmd)
	r.out.AddFlag(cmd)
	f := cmd.Flags()
	f.StringVar(&r.spec, "spec", "", "spec `FILE` to use instead of rebuilding the spec from the goals")
	f.StringVar(&r.specOut, "spec-out", "", "`FILE` to write the rebuilt spec to, as TOML; it must not exist yet")
	f.StringArrayVar(&r.without, "without", nil, "permanently lost `NODE` to skip; repeatable")
	cmdutil.YesFlag(cmd, &r.yes)
	return cmd
}

func (r *recoverFlags) run(cmd *cobra.Command) error {
	ctx := cmd.Context()
	o, err := r.options(ctx)
	if err != nil {
		return err
	}
	found, err := recovery.Look(ctx, o)
	if err != nil {
		return err
	}
	doc := found.Document(o.Fleet)
	stdout := cmd.OutOrStdout()
	if !r.out.JSON() {
		if err := view.Recovery(stdout, doc, cmdutil.Style(stdout)); err != nil {
			return err
		}
	}
	if len(doc.Refused) > 0 {
		return errors.Join(r.out.Print(cmd, doc, nil), errors.New("nothing was written: the reported problems prevent recovery"))
	}
	if err := r.specOutFree(found); err != nil {
		return err
	}
	for _, warning := range append([]string{recovery.OperationsLost}, doc.Unfinished()...) {
		_, _ = fmt.Fprintln(cmd.ErrOrStderr(), "warning:", warning)
	}
	if !r.yes && (r.out.JSON() || !cmdutil.Confirmed(cmd.InOrStdin(), cmd.ErrOrStderr(), "Write these records?")) {
		return errors.Join(r.out.Print(cmd, doc, nil), admin.WithCode(admin.ExitPending, errors.New("nothing was written; use --yes to skip the confirmation prompt")))
	}
	if err := r.writeSpec(found); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, recoverTimeout)
	defer cancel()
	if err := recovery.Write(ctx, o, found); errors.Is(err, recovery.ErrLocked) || errors.Is(err, recovery.ErrChanged) {
		return admin.WithCode(admin.ExitLocked, err)
	} else if err != nil {
		return err
	}
	doc.Written = true
	if o.Spec == nil {
		_, _ = fmt.Fprintln(cmd.ErrOrStderr(), "backup settings cannot be recovered from agents: if your spec has [group.backup], apply "+
			"it again, or no backups will run")
	}
	return r.out.Printf(cmd, doc, "recovered the records of fleet %s; watch it with: redfleet status --fleet %[1]s --watch\n", o.Fleet)
}

func (r *recoverFlags) options(ctx context.Context) (recovery.Options, error) {
	o := recovery.Options{Without: r.without, Who: "redfleet recover", Effects: effect.New(nil), Now: time.Now}
	var err error
	if o.Fleet, err = r.conn.FleetName(); err != nil {
		return o, err
	}
	if o.Key, err = r.conn.FleetKey(ctx); err != nil {
		return o, err
	}
	if r.spec != "" {
		spec, _, err := specfile.ReadSpec(r.spec)
		if err != nil {
			return o, err
		}
		if spec.Fleet.Name != o.Fleet {
			return o, admin.Usagef("%s is the spec of fleet %q, not of %q", r.spec, spec.Fleet.Name, o.Fleet)
		}
		o.Spec = &spec
	}
	o.Client, err = r.conn.Consul()
	return o, err
}

// specOutFree fails if --spec-out exists, unless an interrupted run left the same content.
func (r *recoverFlags) specOutFree(found recovery.Finding) error {
	if r.specOut == "" {
		return nil
	}
	there, err := os.ReadFile(r.specOut)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if text, errText := specfile.SpecText(found.Spec.Spec); err == nil && errText == nil && bytes.Equal(there, text) {
		return nil
	}
	return fmt.Errorf("%s already exists; choose another file for --spec-out", r.specOut)
}

// writeSpec writes the rebuilt spec to --spec-out, if set.
func (r *recoverFlags) writeSpec(found recovery.Finding) error {
	if r.specOut == "" {
		return nil
	}
	text, err := specfile.SpecText(found.Spec.Spec)
	if err != nil {
		return err
	}
	return renameio.WriteFile(r.specOut, text, 0o644)
}
