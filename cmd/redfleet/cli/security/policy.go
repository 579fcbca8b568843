package security

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/setup"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/internal/dcs/policy"
)

// policyDocument is the JSON of `role policy`, `group policy` and `proxy policy`.
type policyDocument struct {
	Name string `json:"name"`
	// Rules is the policy in HCL. TokenFile is the file of `--create`.
	Rules     string `json:"rules"`
	TokenFile string `json:"token_file,omitempty"`
}

// printOrGrant prints the policy or, if g.File is set, creates it and a token.
func printOrGrant(cmd *cobra.Command, conn *cmdutil.Connection, out cmdutil.Format, g setup.Grant) error {
	doc := policyDocument{g.Policy.Name(), g.Policy.HCL(), g.File}
	if g.File == "" {
		return out.Printf(cmd, doc, "%s", doc.Rules)
	}
	client, err := conn.Consul()
	if err != nil {
		return err
	}
	if err := g.Make(cmd.Context(), client); err != nil {
		return err
	}
	if g.Differs {
		conn.Progress(fmt.Sprintf("warning: policy %s already exists in Consul with different rules and was not changed; to update it, run "+
			"this command without --create and pipe the output to: consul acl policy update -name %[1]s -rules -", g.Policy.Name()))
	}
	return out.Printf(cmd, doc, "%s contains a token with the policy %s\n", g.File, doc.Name)
}

// GroupPolicy returns the command `group policy`.

func GroupPolicy() *cobra.Command {
	var conn cmdutil.Connection
	var out cmdutil.Format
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
		Args:              cmdutil.ExactArgs("GROUP"),
		ValidArgsFunction: cmdutil.CompleteGroups,
		RunE: func(cmd *cobra.Command, args []string) error {
			w, err := conn.Session().LoadGroup(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			of := policy.GroupViewer
			if operator {
				of = policy.GroupOperator
			}
			return printOrGrant(cmd, &conn, out, setup.Grant{Policy: of(w.Name, args[0], w.Service(args[0]))})
		},
	}
	conn.AddFlags(cmd)
	out.AddFlag(cmd)
	cmd.Flags().BoolVar(&operator, "operator", false, "also allow operating the group and reading its encrypted password")
	return cmd
}

// ProxyPolicy returns the command `proxy policy`.

func ProxyPolicy() *cobra.Command {
	var conn cmdutil.Connection
	var out cmdutil.Format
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
		Args:              cmdutil.ExactArgs("NAME"),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			name, err := conn.FleetName()
			if err != nil {
				return err
			}
			if err := admin.CheckName("proxy", args[0]); err != nil {
				return err
			}
			p := policy.Proxy(name, policy.Node{Name: args[0], Consul: cmp.Or(consulNode, args[0])})
			return printOrGrant(cmd, &conn, out, setup.Grant{Policy: p, File: create})
		},
	}
	conn.AddFlags(cmd)
	out.AddFlag(cmd)
	cmd.Flags().StringVar(&consulNode, "consul-node", "", "`NAME` of the Consul agent that the proxy connects to (default: the proxy name)")
	cmd.Flags().StringVar(&create, "create", "", "create the policy and a token in Consul, and write the token to `FILE`")
	return cmd
}
