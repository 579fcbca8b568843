package main

import (
	"cmp"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin/setup"
	"github.com/redfleet/redfleet/internal/dcs/policy"
	"github.com/redfleet/redfleet/internal/fleet"
)

func newProxyPolicy() *cobra.Command {
	var conn connection
	var consulNode, create string
	cmd := &cobra.Command{
		Use:   "policy NAME",
		Short: "Print the Consul ACL policy for a proxy, or create its token",
		Long: `Prints the policy for the named proxy, without contacting Consul. The policy grants access to group routes and proxy
reports, but not to specs, goals or passwords.

--create creates the policy and a token in Consul if they are missing, and writes the token to a file for
redfleet join --proxy-token-file. This requires a management token in --token-file.`,
		Example: `  redfleet proxy policy app1 --fleet shop | consul acl policy create -name proxy-app1 -rules -
  redfleet proxy policy app1 --fleet shop --create proxy-app1.token --token-file management.token`,
		Args:              args("NAME"),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			name, err := conn.fleetName()
			if err != nil {
				return err
			}
			if err := proxyName(args[0]); err != nil {
				return err
			}
			p := policy.Proxy(name, policy.Node{Name: args[0], Consul: cmp.Or(consulNode, args[0])})
			return printOrGrant(cmd, &conn, setup.Grant{Policy: p, File: create})
		},
	}
	conn.flags(cmd)
	cmd.Flags().StringVar(&consulNode, "consul-node", "", "`NAME` of the Consul agent that the proxy connects to (default: the proxy name)")
	cmd.Flags().StringVar(&create, "create", "", "create the policy and a token in Consul, and write the token to `FILE`")
	return cmd
}

func proxyName(name string) error {
	if !fleet.ValidName(name) {
		return usagef("%q is not a valid proxy name; use lower-case letters, digits and hyphens", name)
	}
	return nil
}
