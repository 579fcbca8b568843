package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/setup"
	"github.com/redfleet/redfleet/admin/spec"
	"github.com/redfleet/redfleet/agent/preflight"
	"github.com/redfleet/redfleet/coordinator/adopt"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/text"
)

// The preflight checks that notice an unmanaged Redis.
const checkPorts, checkDistribution, checkOtherRedis = "ports", "distribution", "other-redis"

// noteRedis records whether preflight found an unmanaged Redis. It returns the findings without their advice about it,
// which deploy gives once for all hosts.
func (h *host) noteRedis(findings []preflight.Result) (rest []preflight.Result) {
	for _, f := range findings {
		if strings.Contains(f.Do, "redfleet adopt") {
			h.plan.hasRedis, f.Do = true, ""
			if f.Status != preflight.Error {
				continue
			}
			h.plan.redisInTheWay = true
		}
		rest = append(rest, f)
	}
	return rest
}

// adoptAdvice returns what to do if the spec needs the ports of an unmanaged Redis, or "".
func (r *run) adoptAdvice() string {
	hosts := r.where(func(h *host) bool { return h.plan.redisInTheWay })
	if len(hosts) == 0 {
		return ""
	}
	return fmt.Sprintf("Redis is already set up on %s. To take it over while it runs, delete the new [[group]] and its "+
		"[group.*] tables from %s, deploy again, and run: redfleet adopt --all --dry-run. To run a new group alongside "+
		"it, give that group other ports", text.List(namesOf(hosts)), r.path(setup.SpecFile))
}

// unlistedGroups returns the adopted and restored groups that the spec file lacks.
func (r *run) unlistedGroups() []fleet.GroupSpec {
	return spec.UnlistedGroups(r.state, r.history, r.spec)
}

// adoptionNotes names the hosts with a Redis to adopt, and the unlisted groups.
func (r *run) adoptionNotes() (notes []string) {
	if hosts := r.where(func(h *host) bool { return h.plan.hasRedis }); len(hosts) > 0 {
		notes = append(notes, fmt.Sprintf("%s: found a Redis that redfleet does not manage, and left it unchanged; "+
			"to take it over, start with: redfleet adopt --all --dry-run", strings.Join(namesOf(hosts), ", ")))
	}
	var names []string
	for _, g := range r.unlistedGroups() {
		names = append(names, g.Name)
	}
	if len(names) > 0 {
		notes = append(notes, fmt.Sprintf("deploy does not change adopted or restored groups that are missing from %s (%s); "+
			"copy them from redfleet spec show, or replace the file with: redfleet pull %s",
			r.path(setup.SpecFile), strings.Join(names, ", "), escape.Shell(r.Dir)))
	}
	return notes
}

// hasAdopted reports whether a host that has joined the fleet has adopted instances.
func (r *run) hasAdopted(h *host) bool {
	for _, a := range adopt.Marked(r.state) {
		if slices.ContainsFunc(a.Instances, func(i fleet.AdoptedInstance) bool { return i.Node == h.facts.agent.Node }) {
			return true
		}
	}
	return false
}

// withAdoptedEngines adds the engines of the host's groups that the spec file lacks. A replacement needs them too.
func (r *run) withAdoptedEngines(h *host, engines []string) []string {
	for _, g := range (fleet.Spec{Groups: r.unlistedGroups()}).WithDefaults().Groups {
		member := slices.Contains(membersOf(g), h.Name) || slices.Contains(membersOf(g), h.Replaces)
		if member && h.Has(specfile.RoleNode) && !slices.Contains(engines, g.Engine) {
			engines = append(slices.Clip(engines), g.Engine)
		}
	}
	return engines
}

// verifyWithoutGroups checks that a fleet is ready for its first group. `redfleet verify` never passes without one.
func (s *session) verifyWithoutGroups(ctx context.Context) error {
	state, err := s.load(ctx)
	if err != nil {
		return err
	}
	if state.Leader == nil || *state.Leader == "" {
		return admin.WithCode(admin.ExitCheckFailed, errors.New(admin.NoLeader))
	}
	for _, h := range s.hosts.With(specfile.RoleNode) {
		if !state.Reports[h.Name].Alive {
			return admin.WithCode(admin.ExitCheckFailed,
				fmt.Errorf("the agent on %s is not reporting; see journalctl -u redfleet-agent", h.Name))
		}
	}
	isSpec := func(c fleet.Check) bool { return c.Name == fleetstatus.CheckSpec }
	return s.failedChecks(ctx, admin.Waiting{Timeout: gateTimeout}, isSpec)
}
