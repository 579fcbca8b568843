package security

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/security"
	"github.com/redfleet/redfleet/admin/setup"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/internal/dcs/policy"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
)

func newRole(app *cmdutil.App) *cobra.Command {
	return cmdutil.Parent(&cobra.Command{
		Use:   "role",
		Short: "Manage access control with the viewer, operator and admin roles",
		Example: `  redfleet role policy operator --create ann.token --name Ann --token-file management.token
  redfleet role show --token-file ann.token
  redfleet role list --token-file management.token`,
	}, newRolePolicy(), newRoleShow(), newRoleList(app))
}

func newRoleList(app *cmdutil.App) *cobra.Command {
	return cmdutil.Define(app, security.ListRoles, cmdutil.Table(view.Roles), cmdutil.Options{}, &cobra.Command{
		Use:   "list",
		Short: "List who has which role, and when each token expires",
		Long: `Lists every Consul token that has a role in the fleet or in one of its groups, whatever policies grant it. That includes
management tokens and those of the coordinators. It requires a management token in --token-file. This command is
read-only, and prints no token.`,
		Example: `  redfleet role list --token-file management.token
  redfleet role list --token-file management.token -o json | jq -r '.tokens[] | select(.role == "admin") | .name'`,
	})
}

func roleNames() (names []string) {
	for _, r := range rbac.All() {
		names = append(names, string(r))
	}
	return names
}

func newRolePolicy() *cobra.Command {
	var conn cmdutil.Connection
	var out cmdutil.Format
	var group string
	var grant setup.Grant
	cmd := &cobra.Command{
		Use:   "policy ROLE",
		Short: "Print the Consul ACL policy for a role, or create a token with that role",
		Long: `Prints the policy for a role, either fleet-wide or, with --group, for one group.

  viewer    read-only access
  operator  also runs switchovers and restarts, and pauses and resumes operations; if fleet-wide, also drains nodes
  admin     also changes the spec and passwords; for one group, its password and settings that affect no other group

--create creates the policy in Consul if it is missing, and writes a token to a file. This requires a management token
in --token-file. With --name, it creates a personal token, and the audit log records that name. Otherwise the token
is shared.`,
		Example: `  redfleet role policy viewer | consul acl policy create -name shop-viewers -rules -
  redfleet role policy operator --create ann.token --name Ann --token-file management.token
  redfleet role policy admin --group sessions --create bob.token --name Bob --token-file management.token`,
		Args:      cmdutil.ExactArgs("ROLE"),
		ValidArgs: roleNames(),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			r := strings.ToLower(args[0])
			grant.Person = strings.TrimSpace(grant.Person)
			switch {
			case !slices.Contains(roleNames(), r):
				return admin.Usagef("unknown role %q%s; valid values are %s", args[0], admin.DidYouMean(r, roleNames()), strings.Join(roleNames(), ", "))
			case cmd.Flags().Changed("group") && group == "": // an unset shell variable must not grant fleet-wide access
				return admin.Usagef("--group is empty; specify a group, or omit the flag for a fleet-wide role")
			case cmd.Flags().Changed("name") && (grant.File == "" || grant.Person == "" || strings.ContainsFunc(grant.Person, unicode.IsControl)):
				return admin.Usagef("--name requires --create FILE and must be one line of text that identifies the token's owner")
			}
			if grant.Policy, err = rolePolicy(cmd.Context(), &conn, rbac.Role(r), group); err != nil {
				return err
			}
			return printOrGrant(cmd, &conn, out, grant)
		},
	}
	conn.AddFlags(cmd)
	cmd.Flags().StringVar(&group, "group", "", "limit the role to this `GROUP`")
	cmd.Flags().StringVar(&grant.File, "create", "", "create the policy and a token in Consul, and write the token to `FILE`")
	cmd.Flags().StringVar(&grant.Person, "name", "", "`WHO` owns the token, as shown in the audit log")
	out.AddFlag(cmd)
	_ = cmd.RegisterFlagCompletionFunc("group", func(cmd *cobra.Command, _ []string, begun string) ([]cobra.Completion, cobra.ShellCompDirective) {
		return cmdutil.CompleteGroups(cmd, nil, begun)
	})
	return cmd
}

// rolePolicy returns the policy for r. It queries Consul only if the rules need a group's service
// name or the nodes for an admin's drills.
func rolePolicy(ctx context.Context, conn *cmdutil.Connection, r rbac.Role, group string) (policy.Policy, error) {
	name, err := conn.FleetName()
	if err != nil || group == "" && r != rbac.Admin {
		return policy.OfFleet(name, r), err
	}
	state, err := conn.Session().LoadGroup(ctx, group)
	if err != nil || group != "" {
		return policy.OfGroup(name, group, state.Service(group), r), err
	}
	client, _ := conn.Consul() // loading the fleet has opened it
	known, err := client.Nodes(ctx)
	var nodes []policy.Node
	for node, rec := range state.Records.Reports {
		at, _ := netip.ParseAddr(rec.Report.Address) // a host name matches no entry in known
		nodes = append(nodes, policy.Node{Name: node, Consul: cmp.Or(known[at], node)})
	}
	return policy.OfFleet(name, r, nodes...), err
}

// RoleDocument is the JSON of `role show`.
type RoleDocument struct {
	Fleet string `json:"fleet"`
	ACL   bool   `json:"acl"`
	rbac.Holder
	Verbs      []string            `json:"verbs"`
	GroupVerbs map[string][]string `json:"group_verbs"`
}

func newRoleShow() *cobra.Command {
	var conn cmdutil.Connection
	var out cmdutil.Format
	cmd := &cobra.Command{
		Use:   "show",
		Short: "Show the owner and permissions of a token",
		Long:  `Reads the token's name and permissions from Consul, and prints its fleet and group roles with the commands they allow.`,
		Example: `  redfleet role show --token-file ann.token
  redfleet role show -o json | jq -r .role`,
		Args: cmdutil.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			name, client, err := conn.Open()
			if err != nil {
				return err
			}
			h, err := rbac.Of(cmd.Context(), client, name)
			if err != nil {
				return err
			}
			doc := RoleDocument{Fleet: name, ACL: h.Accessor != "", Holder: h, Verbs: h.Commands(), GroupVerbs: map[string][]string{}}
			for group := range h.Groups {
				doc.GroupVerbs[group] = h.Commands(group)
			}
			return out.Printf(cmd, doc, "%s", doc.text())
		},
	}
	conn.AddFlags(cmd)
	out.AddFlag(cmd)
	return cmd
}

func (d RoleDocument) text() string {
	if !d.ACL {
		return view.NoACLs(d.Fleet) + "\n"
	}
	text := fmt.Sprintf("token %q, accessor %s\n", d.Name, d.Accessor)
	if d.Stranger() {
		return text + fmt.Sprintf("no role in fleet %s; to create a token with a role: %s\n", d.Fleet, admin.TokenCommand("ROLE", ""))
	}
	if d.Holder.Fleet != rbac.None {
		text += fmt.Sprintf("%s of fleet %s: %s\n", d.Holder.Fleet, d.Fleet, strings.Join(d.Verbs, ", "))
	}
	for _, group := range slices.Sorted(maps.Keys(d.Groups)) {
		more := slices.DeleteFunc(slices.Clone(d.GroupVerbs[group]), func(name string) bool { return slices.Contains(d.Verbs, name) })
		text += fmt.Sprintf("%s of group %s: %s\n", d.Groups[group], group, strings.Join(more, ", "))
	}
	return text
}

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
	if err := g.Create(cmd.Context(), client); err != nil {
		return err
	}
	if g.NewToken {
		conn.Session().AuditRead(cmd.Context(), "")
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
			state, err := conn.Session().LoadGroup(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			of := policy.GroupViewer
			if operator {
				of = policy.GroupOperator
			}
			return printOrGrant(cmd, &conn, out, setup.Grant{Policy: of(state.Name, args[0], state.Service(args[0]))})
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
