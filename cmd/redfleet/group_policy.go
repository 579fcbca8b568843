package main

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/internal/dcs/policy"
)

func newGroupPolicy() *cobra.Command {
	var conn connection
	var operator bool
	cmd := &cobra.Command{
		Use:   "policy GROUP",
		Short: "Print a Consul ACL policy scoped to one group",
		Long: `Prints a policy for read access to one group: redfleet status, verify and events, each with the group's name.
--operator also grants the role operator in the group and read access to its encrypted password. This command changes
nothing. redfleet role policy supports all roles and can also create tokens.

A token with this policy reads the group's key prefix in Consul, which the leader coordinator keeps up to date. If no
coordinator is leader, it shows nothing, whereas a fleet-wide token still works.`,
		Example: `  redfleet group policy sessions | consul acl policy create -name sessions-viewer -rules -
  consul acl token create -policy-name sessions-viewer`,
		Args:              args("GROUP"),
		ValidArgsFunction: completeGroups(&conn),
		RunE: func(cmd *cobra.Command, args []string) error {
			w, err := conn.loadGroup(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			of := policy.GroupViewer
			if operator {
				of = policy.GroupOperator
			}
			_, err = io.WriteString(cmd.OutOrStdout(), of(w.name, args[0], w.service(args[0])).HCL())
			return err
		},
	}
	conn.flags(cmd)
	cmd.Flags().BoolVar(&operator, "operator", false, "also allow operating the group and reading its encrypted password")
	return cmd
}

// service returns a group's Consul service name.
func (w world) service(group string) string {
	if spec := w.world.Parts().Of(group).Spec; spec != nil && len(spec.Spec.Groups) > 0 {
		return spec.Spec.Groups[0].Service
	}
	return w.name + "-" + group // the group is being removed
}
