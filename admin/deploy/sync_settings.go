package deploy

import (
	"context"
	"maps"
	"slices"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/join"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/admin/setup"
	"github.com/redfleet/redfleet/admin/spec"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
)

// syncDirectives returns the directives that decide whether a new server may start, and whether its first sync
// completes. All of them change without a restart, which a group that lacks a node could not have.
func syncDirectives() []string {
	return []string{"maxmemory", "repl-backlog-size", "client-output-buffer-limit", "repl-timeout"}
}

func changesSettings(op fleet.Operation) bool { return op.Kind == fleet.OperationSettings }

// withSyncDirectives returns old with the syncDirectives of next.
func withSyncDirectives(old, next fleet.Directives) fleet.Directives {
	selected := func(name string, _ []string) bool {
		return slices.Contains(syncDirectives(), redisconf.Canonical(name))
	}
	merged := fleet.Directives{}
	maps.Copy(merged, old)
	maps.DeleteFunc(merged, selected)
	for name, values := range next {
		if selected(name, values) {
			merged[name] = values
		}
	}
	return merged
}

// awaitsHost reports whether a group is about to get a server on a replacement or on a reinstalled host.
func (r *run) awaitsHost(g fleet.GroupSpec) bool {
	return slices.ContainsFunc(r.all, func(h *host) bool {
		return slices.Contains(g.Nodes, h.Replaces) || slices.Contains(g.Nodes, h.Name) && (r.replacing(h) || !h.facts.serving())
	})
}

// specForNewHosts returns the stored spec with the file's syncDirectives in the groups that await a host, and whether
// that changes it.
func (r *run) specForNewHosts() (interim fleet.Spec, differs bool) {
	interim.Fleet = r.spec.Fleet
	unlisted := fleet.Spec{Groups: r.unlistedGroups()}
	for _, g := range specOf(r.state).Groups {
		if _, kept := unlisted.Group(g.Name); kept {
			continue
		}
		if next, listed := r.spec.Group(g.Name); listed && r.awaitsHost(g) && r.state.Groups[g.Name].Phase == fleet.PhaseServing {
			config := withSyncDirectives(g.Config, next.Config)
			differs = differs || !config.Equal(g.Config)
			g.Config, g.Password = config, next.Password
		}
		interim.Groups = append(interim.Groups, g)
	}
	return interim, differs
}

// applySyncSettings applies specForNewHosts. A new host starts its servers under the stored spec, so it would otherwise
// wait for a correction that is applied only after it.
func (r *run) applySyncSettings(ctx context.Context) error {
	interim, differs := r.specForNewHosts()
	if !differs {
		return nil
	}
	client, err := r.admin()
	if err != nil {
		return err
	}
	request := param.Defaults[spec.ApplyRequest]()
	request.File, request.Spec, request.Yes = r.path(setup.SpecFile), &interim, r.request.Yes
	r.ui.Progress("applying the memory and replication limits of " + request.File + " first, because the new host needs them")
	if _, err := spec.Apply(ctx, client, request, r.ui); admin.ExitCode(err) == admin.ExitPending {
		return err
	} else if err != nil { // for example, a larger maxmemory that does not fit on the dead host
		r.ui.Progress("note: the limits will be applied after the hosts, because this is not possible yet: " + err.Error())
		return ctx.Err()
	}
	r.result.Changed = true
	if err := r.saveRevisions(ctx, r.record.Revision); err != nil {
		return err
	}
	if !slices.ContainsFunc(r.all, func(h *host) bool { return h.facts.runs(join.CoordinatorUnit) }) {
		return nil
	}
	return r.awaitOperations(ctx, r.request.Timeout, changesSettings)
}
