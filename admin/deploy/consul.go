package deploy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/policy"
	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/text"
)

// consulTimeout limits each wait for Consul. A new server gets its vote after 10 s.
const consulTimeout = 90 * time.Second

// electionTime is how long a Consul agent may lack a leader before it counts as isolated.
const electionTime = 3 * time.Second

// findIsolated marks the hosts whose Consul agents are running without a leader.
func (s *session) findIsolated(ctx context.Context) error {
	return each(s.where(func(h *host) bool { return s.managesConsul() && h.facts.runs(consulUnit) }), func(h *host) error {
		if err := s.openConsul(h); err != nil {
			return err
		}
		err := poll(ctx, electionTime, func() error {
			// Raft can have a leader that the gossip pool lacks, so this must be a request that the leader answers.
			if _, err := h.consul.OwnToken(ctx); !errors.Is(err, consul.ErrDenied) {
				return err
			}
			_, err := h.consul.Leader(ctx)
			return err
		})
		h.isolated = err != nil
		return ctx.Err()
	})
}

// checkNames rejects a replacement unless the previous host is known to be dead.
func (r *run) checkNames(h *host) error {
	if old := r.members[h.Name]; old.Alive && !h.facts.has(consulDataFile) {
		return fmt.Errorf("another host at %s is a member of Consul under this name; if it has just died, try again in a few seconds", old.Address)
	}
	alive, advice := r.members[h.Replaces].Alive, "try again in a few seconds"
	if !r.managesConsul() {
		alive, advice = r.state.Reports[h.Replaces].Alive || r.state.Proxies[h.Replaces].Alive, "run: consul force-leave -prune "+h.Replaces
	}
	switch {
	case alive:
		return fmt.Errorf("%s seems to be running; if it has just died, %s\nTo replace a running host, add the new one "+
			"to hosts.toml and the spec, deploy, and then run: redfleet uninstall %s %[1]s", h.Replaces, advice,
			escape.Shell(r.Dir))
	case r.replacing(h) && r.managesConsul() && (!r.formed || len(r.members) == 0):
		return fmt.Errorf("cannot check that %s is dead, because Consul has no leader; try again in a few seconds", h.Replaces)
	}
	return nil
}

// checkQuorum keeps new, empty servers from being mistaken for a Consul that has lost most of its own.
func (r *run) checkQuorum() error {
	servers := r.where(func(h *host) bool { return h.Has(specfile.RoleConsulServer) })
	intact := slices.DeleteFunc(slices.Clone(servers), func(h *host) bool { return !h.facts.has(consulDataFile) || !h.facts.isConsulServer() })
	if 2*len(intact) > len(servers) || !exists(r.TokenFile(policy.RoleOperator)) || !slices.ContainsFunc(r.all, func(h *host) bool { return h.facts.serving() }) {
		return nil
	}
	if len(intact) > 0 {
		return fmt.Errorf("Consul has lost its quorum: of its servers, only %s still has its data; follow HashiCorp's outage recovery first",
			text.List(namesOf(intact)))
	}
	return fmt.Errorf("no Consul server has its data, although the fleet is running; delete all files in %s except management.token, "+
		"run deploy again to set up an empty Consul, and then follow \"Consul is lost\" in the manual", r.secretPath("tokens"))
}

// consulServers returns the names of the hosts that are configured as Consul servers.
func consulServers(hosts []*host) []string {
	return namesOf(slices.DeleteFunc(slices.Clone(hosts), func(h *host) bool { return !h.facts.isConsulServer() }))
}

// startConsul configures and restarts Consul on a host. A new server may form a cluster only if there is none.
func (r *run) startConsul(ctx context.Context, h *host) error {
	all, sum := r.consulFiles(h.Host, h.facts.arch)
	maps.Copy(all, r.serverLists(h.Host))
	if h.Has(specfile.RoleConsulServer) && !h.facts.has(consulDataFile) {
		first := boltDBSettings()
		if servers := len(r.hosts.With(specfile.RoleConsulServer)); !r.formed {
			// After two partitions in a row, autopilot could otherwise remove a healthy server, and leave no quorum for the next.
			first["bootstrap_expect"], first["autopilot"] = servers, object{"min_quorum": min(servers, minVoters)}
		}
		all[consulBootstrapFile] = jsonFile(first)
	}
	return r.step(h.Name, h.changeConsul(), func() error {
		source := ""
		if binary, named := r.binaries[h.facts.arch]; named && !h.plan.sameConsul {
			if err := h.upload(ctx, binary.path, "consul"); err != nil {
				return err
			}
			source = "upload"
		}
		_, err := h.run(ctx, all.archive(), "consul", sum, source, r.consulVersion)
		return err
	})
}

// awaitConsul waits until the host's Consul agent accepts the management token, which it creates if Consul lacks it.
func (s *session) awaitConsul(ctx context.Context, h *host, bootstrap bool) error {
	if err := s.openConsul(h); err != nil {
		return err
	}
	err := poll(ctx, consulTimeout, func() error {
		_, err := h.consul.Leader(ctx)
		if err == nil {
			_, err = h.consul.OwnToken(ctx)
		}
		if bootstrap && errors.Is(err, consul.ErrDenied) {
			err = errors.Join(err, s.bootstrap(ctx, h))
		}
		if err == nil {
			_, err = h.consul.Members(ctx) // OwnToken asked the leader, which may be ahead of this agent
		}
		return err
	})
	if err != nil && ctx.Err() == nil {
		return s.explainUnready(ctx, h, err)
	}
	return err
}

// explainUnready tells a Consul agent that does not start from one that cannot reach the servers.
func (s *session) explainUnready(ctx context.Context, h *host, err error) error {
	if closed, _ := h.run(ctx, nil, "probe", s.localConsul()); closed != "" {
		log, _ := h.shell(ctx, "journalctl --boot --quiet --output=cat --lines=5 _SYSTEMD_UNIT="+consulUnit)
		return admin.WithCode(admin.ExitCode(err),
			fmt.Errorf("Consul does not start; its log (journalctl -u consul) ends with:\n%s", strings.TrimSpace(log)))
	}
	return fmt.Errorf("Consul is not ready after %s: %w; check that the hosts reach each other on ports 8300 and 8301 "+
		"(TCP and UDP), and see journalctl -u consul on this host", consulTimeout, err)
}

// bootstrap creates the management token. If Consul has had one before, root on its servers allows another, and that gets
// a new secret: the old one may have been revoked.
func (s *session) bootstrap(ctx context.Context, h *host) error {
	err := h.consul.Bootstrap(ctx, strings.TrimSpace(string(s.secrets[managementSecret])))
	index := consul.ResetIndex(err)
	if index == "" {
		return err
	}
	s.ui.Progress("Consul: create a new management token")
	err = each(s.where(func(h *host) bool { return h.Has(specfile.RoleConsulServer) }), func(h *host) error {
		_, err := h.run(ctx, nil, "allow_bootstrap", index)
		return err
	})
	token := newToken()
	if err == nil {
		err = h.consul.Bootstrap(ctx, strings.TrimSpace(string(token)))
	}
	if err != nil {
		return err
	}
	s.setSecret(managementSecret, token)
	return s.saveSecrets()
}

// awaitVoters waits until the Consul servers are healthy and have their votes.
func (s *session) awaitVoters(ctx context.Context, servers []string) error {
	if len(servers) == 0 || s.entry.consul.RequireVoters(ctx, servers) == nil {
		return nil
	}
	return s.step("Consul", "verify that every server has a vote", func() error {
		return poll(ctx, consulTimeout, func() error { return s.entry.consul.RequireVoters(ctx, servers) })
	})
}

// completeConsul waits for the agents that were started, and then updates the running ones one at a time.
func (r *run) completeConsul(ctx context.Context) error {
	if !r.managesConsul() {
		return nil
	}
	if r.entry == nil || !r.entry.Has(specfile.RoleConsulServer) {
		r.entry = r.where(func(h *host) bool { return h.Has(specfile.RoleConsulServer) })[0]
	}
	if !r.formed {
		r.ui.Progress("Consul: elect a leader and create the management token")
	}
	if err := inTurn([]*host{r.entry}, func(h *host) error { return r.awaitConsul(ctx, h, true) }); err != nil {
		return err
	}
	// A new host's certificate works only once the running agents trust the CA of this directory.
	addsCA := slices.ContainsFunc(r.all, func(h *host) bool {
		return h.runsConsul() && !trustsNewest(h.facts.files[consulCAFile], r.secrets[caCertificate])
	})
	waitsForCA := func(h *host) bool { return addsCA && !h.runsConsul() }
	err := each(r.all, func(h *host) error {
		if h.plan.consulServers {
			if err := r.runStep(ctx, h, changeConsulServers, r.serverLists(h.Host), "servers"); err != nil {
				return err
			}
		}
		if h.plan.consul && h.runsConsul() || waitsForCA(h) { // it may work only with its new settings
			return nil
		}
		return r.awaitConsul(ctx, h, false)
	})
	if err != nil {
		return err
	}
	err = inTurn(r.where(func(h *host) bool { return h.plan.consul && h.runsConsul() }), func(h *host) error {
		if h.facts.isConsulServer() {
			others := consulServers(r.where(func(other *host) bool { return other != h && !waitsForCA(other) }))
			if err := r.awaitVoters(ctx, others); err != nil {
				return err
			}
		}
		if err := r.startConsul(ctx, h); err != nil {
			return err
		}
		return r.awaitConsul(ctx, h, false)
	})
	if err != nil {
		return err
	}
	return each(r.where(waitsForCA), func(h *host) error { return r.awaitConsul(ctx, h, false) })
}
