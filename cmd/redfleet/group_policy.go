package main

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/internal/policy"
)

func newGroupPolicy() *cobra.Command {
	var conn connection
	var operator bool
	cmd := &cobra.Command{
		Use:   "policy GROUP",
		Short: "Print a policy for Consul's ACL that opens one group, and no other",
		Long: `Prints the policy for people who may look at one group: redfleet status, verify and events, each with the group's
name. With --operator they also have the role operator in it, and may read its sealed password. It changes
nothing. redfleet role policy has all roles, and makes tokens too.

Such a token reads the group's folder in Consul, which the coordinator that leads keeps up to date. Where none
leads it shows nothing, while a token for the whole fleet still does.`,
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
	cmd.Flags().BoolVar(&operator, "operator", false, "also operate the group, and read the sealed password")
	return cmd
}

// service returns a group's Consul service name.
func (w world) service(group string) string {
	if spec := w.world.Parts().Of(group).Spec; spec != nil && len(spec.Spec.Groups) > 0 {
		return spec.Spec.Groups[0].Service
	}
	return w.name + "-" + group // the group is being removed
}
