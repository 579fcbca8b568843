package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/join"
	"github.com/redfleet/redfleet/internal/policy"
	"github.com/redfleet/redfleet/internal/role"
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
		return "next: who has Consul's management token makes one with that role: " + howToGet(lacking.verb.Needs, lacking.group)
	}
	var d *consul.DeniedError
	if !errors.As(err, &d) {
		return "next: name a file with a token that this Consul knows in --token-file; `redfleet init --consul ADDRESS` makes one for each role"
	}
	if len(d.Rights) > 0 && d.Rights[0].Resource == "acl" {
		return "next: give a management token in --token-file, or leave --consul out to have the consul commands printed for somebody who has one"
	}
	name := fleetOf(cmd, d.Rights)
	if v, known := verbOf(cmd); known && v.Needs == role.Viewer {
		return byPolicy(name, d) + fmt.Sprintf("\n      This needs the role viewer; a person gets it by: %s", howToGet(v.Needs, ""))
	}
	return byPolicy(name, d)
}

// byPolicy returns advice naming the redfleet init policy with the missing permission.
func byPolicy(name string, d *consul.DeniedError) string {
	p, found := policy.Least(name, policy.Node{}, d.Rights...)
	if !found || p.Role == policy.RoleAgent || p.Role == policy.RoleCoordinator {
		return "next: `redfleet init --consul ADDRESS` makes a policy and a token for each role; use the one that is meant for this"
	}
	if d.Accessor == "" {
		return fmt.Sprintf("next: name the file of a token with the policy %s in --token-file; `redfleet init --fleet %s --consul ADDRESS …` makes both (tokens/%s.token)",
			p.Name(), name, p.Title())
	}
	return fmt.Sprintf("next: consul acl token update -accessor-id %s -append-policy-name %s   (`redfleet init --consul ADDRESS` makes that policy)",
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
