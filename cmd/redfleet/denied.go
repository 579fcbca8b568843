package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin/join"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/policy"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
)

// wayOn returns advice for a Consul permission error: the policy with the missing permission and
// the command that grants it. It returns "" for other errors.
func wayOn(cmd *cobra.Command, err error) string {
	var token *join.TokenError
	if !errors.Is(err, consul.ErrDenied) || errors.As(err, &token) { // a TokenError has its own advice
		return ""
	}
	var lacking *roleError
	if errors.As(err, &lacking) {
		return "next: use a Consul management token to create a token with that role: " + howToGet(lacking.verb.Needs, lacking.group)
	}
	var d *consul.DeniedError
	if !errors.As(err, &d) {
		return "next: pass a valid Consul token with --token-file; `redfleet init --consul ADDRESS` creates one for each role"
	}
	if len(d.Rights) > 0 && d.Rights[0].Resource == "acl" {
		return "next: pass a management token with --token-file, or omit --consul to print the consul commands for an administrator to run"
	}
	name := fleetOf(cmd, d.Rights)
	if v, known := verbOf(cmd); known && v.Needs == rbac.Viewer {
		return byPolicy(name, d) + fmt.Sprintf("\n      This needs the role viewer; create a personal token with: %s", howToGet(v.Needs, ""))
	}
	return byPolicy(name, d)
}

// byPolicy returns advice naming the redfleet init policy with the missing permission.
func byPolicy(name string, d *consul.DeniedError) string {
	p, found := policy.Least(name, policy.Node{}, d.Rights...)
	if !found || p.Role == policy.RoleAgent || p.Role == policy.RoleCoordinator {
		return "next: `redfleet init --consul ADDRESS` creates a policy and a token for each role; use the token intended for this command"
	}
	if d.Accessor == "" {
		return fmt.Sprintf("next: pass a token with the policy %s in --token-file; `redfleet init --fleet %s --consul ADDRESS …` "+
			"creates both (tokens/%s.token)",
			p.Name(), name, p.Title())
	}
	return fmt.Sprintf("next: consul acl token update -accessor-id %s -append-policy-name %s   (`redfleet init --consul ADDRESS` creates that policy)",
		d.Accessor, p.Name())
}

// fleetOf returns the fleet that the denied permissions refer to.
func fleetOf(cmd *cobra.Command, rights []consul.Right) string {
	for _, r := range rights {
		if rest, ok := strings.CutPrefix(r.Name, "redfleet/"); ok && r.Resource == "key" {
			name, _, _ := strings.Cut(rest, "/")
			name, _, _ = strings.Cut(name, ".") // strip a suffix such as ".groups"
			return name
		}
	}
	given := ""
	if f := cmd.Flags().Lookup("fleet"); f != nil {
		given = f.Value.String()
	}
	return cmp.Or(given, os.Getenv("REDFLEET_FLEET"))
}
