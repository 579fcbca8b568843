package data

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin/data"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
)

func newRecover() *cobra.Command {
	var f commonFlags
	var r data.RecoverRequest
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Rebuild lost Consul records from the agents' local state",
		Long: `Use this for disaster recovery if Consul has permanently lost its data and you have no snapshot. Agents store their last
goals, identities and encrypted passwords, and offer them to a Consul that has no record of their fleet. recover shows
what was offered, what is missing and what it would write, then prompts for confirmation. Coordinators and agents
resume with the same identities, passwords and goals. Redis is not restarted.

The spec is rebuilt from the goals, which do not include password file names, the preferred initial master,
[group.backup], replace_after, replace_onto_survivors or promote_after. Use --spec FILE to store your own spec instead;
it must be consistent with the goals.

Recovery requires an offer from every node of every group, except nodes listed in --without. An interrupted run can be
repeated. Coordinators can stay running, because they write nothing until the fleet's records exist.

Exit codes: 0 rebuilt · 1 refused · 2 not confirmed · 5 another recovery is in progress, or records were written
concurrently · 6 cannot reach Consul.`,
		Example: `  redfleet recover
  redfleet recover --spec fleet.toml --yes
  redfleet recover --without n3 --spec-out fleet.toml`,
		Args: cmdutil.ExactArgs(),
		RunE: func(cmd *cobra.Command, args []string) error {
			doc, err := data.Recover(cmd.Context(), f.conn.Client(args), r, f.terminal(cmd))
			switch {
			case doc == nil:
				return err
			case err != nil:
				return errors.Join(f.out.Print(cmd, doc, nil), err)
			}
			return f.out.Printf(cmd, doc, "recovered the records of fleet %s; watch it with: redfleet status --fleet %[1]s --watch\n", doc.Fleet)
		},
	}
	f.add(cmd)
	flags := cmd.Flags()
	flags.StringVar(&r.Spec, "spec", "", "spec `FILE` to use instead of rebuilding the spec from the goals")
	flags.StringVar(&r.SpecOut, "spec-out", "", "`FILE` to write the rebuilt spec to, as TOML; it must not exist yet")
	flags.StringArrayVar(&r.Without, "without", nil, "permanently lost `NODE` to skip; repeatable")
	cmdutil.YesFlag(cmd, &r.Yes)
	return cmd
}
