package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin/setup"
	"github.com/redfleet/redfleet/internal/dcs/policy"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
)

func newRole() *cobra.Command {
	cmd := family(&cobra.Command{
		Use:   "role",
		Short: "Manage access control with the viewer, operator and admin roles",
		Example: `  redfleet role policy operator --create ann.token --name Ann --token-file management.token
  redfleet role show --token-file ann.token`,
	})
	cmd.AddCommand(newRolePolicy(), newRoleShow())
	return cmd
}

func roleNames() (names []string) {
	for _, r := range rbac.All() {
		names = append(names, string(r))
	}
	return names
}

func newRolePolicy() *cobra.Command {
	var conn connection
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
		Args:      args("ROLE"),
		ValidArgs: roleNames(),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			r := strings.ToLower(args[0])
			switch grant.Person = strings.TrimSpace(grant.Person); {
			case !slices.Contains(roleNames(), r):
				return usagef("unknown role %q%s; valid values are %s", args[0], didYouMean(r, roleNames()), strings.Join(roleNames(), ", "))
			case cmd.Flags().Changed("group") && group == "": // an unset shell variable must not grant fleet-wide access
				return usagef("--group is empty; specify a group, or omit the flag for a fleet-wide role")
			case cmd.Flags().Changed("name") && (grant.File == "" || grant.Person == "" || strings.ContainsFunc(grant.Person, unicode.IsControl)):
				return usagef("--name requires --create FILE and must be one line of text that identifies the token's owner")
			}
			if grant.Policy, err = conn.rolePolicy(cmd.Context(), rbac.Role(r), group); err != nil {
				return err
			}
			return printOrGrant(cmd, &conn, grant)
		},
	}
	conn.flags(cmd)
	cmd.Flags().StringVar(&group, "group", "", "limit the role to this `GROUP`")
	cmd.Flags().StringVar(&grant.File, "create", "", "create the policy and a token in Consul, and write the token to `FILE`")
	cmd.Flags().StringVar(&grant.Person, "name", "", "`WHO` owns the token, as shown in the audit log")
	namesOf(cmd, "group", "groups")
	return cmd
}

// rolePolicy returns the policy for r. It queries Consul only if the rules need a group's service
// name or the nodes for an admin's drills.
func (c *connection) rolePolicy(ctx context.Context, r rbac.Role, group string) (policy.Policy, error) {
	name, err := c.fleetName()
	if err != nil || group == "" && r != rbac.Admin {
		return policy.OfFleet(name, r), err
	}
	w, err := c.loadGroup(ctx, group)
	if err != nil || group != "" {
		return policy.OfGroup(name, group, w.service(group), r), err
	}
	known, err := c.opened.Nodes(ctx)
	var nodes []policy.Node
	for node, rec := range w.world.Reports {
		at, _ := netip.ParseAddr(rec.Report.Address) // a host name matches no entry in known
		nodes = append(nodes, policy.Node{Name: node, Consul: cmp.Or(known[at], node)})
	}
	return policy.OfFleet(name, r, nodes...), err
}

// printOrGrant prints the policy or, if g.File is set, creates it and a token.
func printOrGrant(cmd *cobra.Command, conn *connection, g setup.Grant) error {
	if g.File == "" {
		_, err := io.WriteString(cmd.OutOrStdout(), g.Policy.HCL())
		return err
	}
	client, err := conn.client()
	if err != nil {
		return err
	}
	defer client.Close()
	if err := g.Make(cmd.Context(), client); err != nil {
		return err
	}
	if g.Differs {
		conn.tell(fmt.Sprintf("warning: policy %s already exists in Consul with different rules and was not changed; to update it, run "+
			"this command without --create and pipe the output to: consul acl policy update -name %[1]s -rules -", g.Policy.Name()))
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s contains a token with the policy %s\n", g.File, g.Policy.Name())
	return err
}

// roleDocument is the JSON of `role show`.
type roleDocument struct {
	Fleet string `json:"fleet"`
	ACL   bool   `json:"acl"`
	rbac.Holder
	Verbs      []string            `json:"verbs"`
	GroupVerbs map[string][]string `json:"group_verbs"`
}

func newRoleShow() *cobra.Command {
	var conn connection
	var out output
	cmd := &cobra.Command{
		Use:   "show",
		Short: "Show the owner and permissions of a token",
		Long:  `Reads the token's name and permissions from Consul, and prints its fleet and group roles with the commands they allow.`,
		Example: `  redfleet role show --token-file ann.token
  redfleet role show -o json | jq -r .role`,
		Args: args(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			name, client, err := conn.open()
			if err != nil {
				return err
			}
			defer client.Close()
			h, err := rbac.Of(cmd.Context(), client, name)
			if err != nil {
				return err
			}
			doc := roleDocument{Fleet: name, ACL: h.Accessor != "", Holder: h, Verbs: h.Verbs(), GroupVerbs: map[string][]string{}}
			for group := range h.Groups {
				doc.GroupVerbs[group] = h.Verbs(group)
			}
			if out.json() {
				return writeJSON(cmd.OutOrStdout(), doc)
			}
			_, err = io.WriteString(cmd.OutOrStdout(), doc.text())
			return err
		},
	}
	conn.flags(cmd)
	out.flag(cmd)
	return cmd
}

func (d roleDocument) text() string {
	if !d.ACL {
		return fmt.Sprintf("Consul ACLs are disabled: anyone who can reach Consul is an admin of fleet %s\n", d.Fleet)
	}
	text := fmt.Sprintf("token %q, accessor %s\n", d.Name, d.Accessor)
	if d.Stranger() {
		return text + fmt.Sprintf("no role in fleet %s; to create a token with a role: %s\n", d.Fleet, howToGet("ROLE", ""))
	}
	if d.Holder.Fleet != rbac.None {
		text += fmt.Sprintf("%s of fleet %s: %s\n", d.Holder.Fleet, d.Fleet, strings.Join(d.Verbs, ", "))
	}
	for _, group := range slices.Sorted(maps.Keys(d.Groups)) {
		more := slices.DeleteFunc(slices.Clone(d.GroupVerbs[group]), func(verb string) bool { return slices.Contains(d.Verbs, verb) })
		text += fmt.Sprintf("%s of group %s: %s\n", d.Groups[group], group, strings.Join(more, ", "))
	}
	return text
}
