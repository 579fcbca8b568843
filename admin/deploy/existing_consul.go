package deploy

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/setup"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/policy"
	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/fleet"
)

// checkExistingConsul checks that the host reaches the existing Consul, and that deploy's token is sufficient.
func (s *session) checkExistingConsul(ctx context.Context, h *host) error {
	if err := s.openConsul(h); err != nil {
		return err
	}
	if _, err := h.consul.Leader(ctx); err != nil {
		return fmt.Errorf("the existing Consul at %s: %w; start its agent on this host", s.hosts.Consul.Address, err)
	}
	if h != s.entry {
		return nil
	}
	if s.usesTokens() {
		return s.checkToken(ctx)
	}
	missing, err := h.consul.Missing(ctx, policy.Operator(s.Fleet).Permissions())
	if len(missing) > 0 {
		return fmt.Errorf("the existing Consul needs a token; set token_file under [consul] in %s to one with "+
			"these rules:%s", s.path(setup.HostsFile), formatRules(tokenPermissions(s.Fleet)))
	}
	return err
}

// tokenPermissions returns what deploy needs in an existing Consul: it creates the other tokens, and reads the fleet
// before they exist.
func tokenPermissions(name string) []consul.Permission {
	read := func(resource, prefix string) consul.Permission {
		return consul.Permission{Resource: resource, Prefix: true, Name: prefix, Access: "read"}
	}
	keys := fleet.KeysOf(name)
	return []consul.Permission{{Resource: "acl", Access: "write"}, read("key", keys.Prefix()),
		read("key", keys.Revisions()), read("service", name+"-"), read("node", "")}
}

// formatRules returns a line in Consul's syntax for each of the permissions from tokenPermissions.
func formatRules(permissions []consul.Permission) (text string) {
	for _, p := range permissions {
		if p.Prefix {
			text += fmt.Sprintf("\n  %s_prefix %q { policy = %q }", p.Resource, p.Name, p.Access)
		} else {
			text += fmt.Sprintf("\n  %s = %q", p.Resource, p.Access)
		}
	}
	return text
}

// checkToken names all permissions that the token for an existing Consul lacks.
func (s *session) checkToken(ctx context.Context) error {
	file := s.hosts.Consul.TokenFile
	if s.managesConsul() || file == "" {
		return nil
	}
	if _, err := s.entry.consul.OwnToken(ctx); errors.Is(err, consul.ErrNoACL) {
		return fmt.Errorf("%w; remove token_file from %s", err, s.path(setup.HostsFile))
	}
	missing, err := s.entry.consul.Missing(ctx, tokenPermissions(s.Fleet))
	if len(missing) > 0 {
		return fmt.Errorf("the Consul token in %s lacks permissions; add these rules to its policy:%s",
			file, formatRules(missing))
	}
	return err
}

// consulName returns the name of the Consul agent that a host uses. In an existing Consul, both its name and its
// address can differ from the host's.
func (s *session) consulName(ctx context.Context, name string) (string, error) {
	connected := s.where(func(h *host) bool { return h.Name == name && h.consul != nil })
	if s.managesConsul() || len(connected) == 0 { // pull needs only the names of the policies
		return name, nil
	}
	self, err := connected[0].consul.Self(ctx)
	// A denial names the agent too, so the token needs no access to the agents' settings and logs.
	if denied, ok := errors.AsType[*consul.DeniedError](err); ok && denied.Rights[0].Name != "" {
		return denied.Rights[0].Name, nil
	}
	return self.Node, err
}

// offerPolicyUpdates finds redfleet's policies in an existing Consul that have other rules, and asks whether to update
// them. --yes does not confirm that, because an administrator may have edited them.
func (r *run) offerPolicyUpdates(ctx context.Context) error {
	if r.managesConsul() || !r.usesTokens() {
		return nil
	}
	policies, err := r.policies(ctx)
	var outdated []string
	onlyOptional := true
	for _, p := range policies {
		stored, found, err := r.entry.consul.ReadPolicy(ctx, p.Name())
		if err != nil {
			return err
		}
		if found && setup.RulesDiffer(stored, p) {
			outdated = append(outdated, p.Name())
			p.Optional = nil
			onlyOptional = onlyOptional && !setup.RulesDiffer(stored, p)
		}
	}
	if err != nil || len(outdated) == 0 {
		return err
	}
	text := "these Consul policies differ from redfleet's rules: " + strings.Join(outdated, ", ")
	if onlyOptional {
		text = "these Consul policies lack optional rules: " + strings.Join(outdated, ", ")
	}
	r.ui.Progress(text)
	if decided := r.request.UpdatePolicies || r.request.Yes || r.request.DryRun; !decided && !onlyOptional {
		r.request.UpdatePolicies = r.ui.Confirm(ctx, admin.Question{Text: "Update them, replacing any manual edits?"})
	}
	if r.request.UpdatePolicies {
		r.result.Changed = true
		return nil
	}
	advice := "to replace their rules, run: redfleet deploy " + escape.Shell(r.Dir) + " --update-policies"
	r.ui.Progress(advice) // a failed run shows no notes
	r.result.Notes = append(r.result.Notes, text+"; "+advice)
	return nil
}
