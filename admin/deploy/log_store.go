package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/escape"
)

const (
	consulWAL    = "/var/lib/consul/raft/wal"
	consulBoltDB = "/var/lib/consul/raft/raft.db"
	// minVoters is the smallest number of Consul servers that keep their quorum while one is down.
	minVoters      = 3
	changeLogStore = "convert Consul's log store to BoltDB"
)

// boltDBSettings returns the settings for a Consul server without a log. After a power failure, the default log store
// of Consul 1.20 (WAL) can leave a server unable to follow its leader.
func boltDBSettings() object { return object{"raft_logstore": object{"backend": "boltdb"}} }

// usesWAL reports whether the host is a Consul server with the WAL log store. Consul prefers an existing BoltDB file.
func (f facts) usesWAL() bool { return f.isConsulServer() && f.has(consulWAL) && !f.has(consulBoltDB) }

// planLogStores plans the conversion of the servers that use the WAL or, without the flag, recommends it.
func (r *run) planLogStores() error {
	if !r.managesConsul() {
		if r.request.ConvertLogStore {
			return errors.New("deploy does not change the servers of an existing Consul; omit --convert-consul-log")
		}
		return nil
	}
	servers := len(r.hosts.With(specfile.RoleConsulServer))
	for _, h := range r.where(func(h *host) bool { return h.facts.usesWAL() }) {
		switch {
		case r.request.ConvertLogStore && servers < minVoters:
			return fmt.Errorf("--convert-consul-log needs at least %d Consul servers, and the fleet has %d; "+
				"give the role %q to more hosts", minVoters, servers, specfile.RoleConsulServer)
		case r.request.ConvertLogStore:
			h.plan.logStore = true
		case servers >= minVoters:
			h.plan.notes = append(h.plan.notes, "Consul uses the WAL log store, which a power failure can break; "+
				"to convert it, run: redfleet deploy "+escape.Shell(r.Dir)+" --convert-consul-log")
		}
	}
	return nil
}

// convertLogStores saves a snapshot, and then converts one server at a time. All must be healthy voters before each.
func (r *run) convertLogStores(ctx context.Context) error {
	pending := r.where(func(h *host) bool { return h.plan.logStore })
	if len(pending) == 0 {
		return nil
	}
	servers := r.where(func(h *host) bool { return h.Has(specfile.RoleConsulServer) })
	if err := r.awaitCaughtUp(ctx, servers); err != nil {
		return fmt.Errorf("no log store was converted: %w", err)
	}
	if err := r.saveSnapshot(ctx); err != nil {
		return err
	}
	return inTurn(pending, func(h *host) error {
		if err := r.step(h.Name, changeLogStore, func() error { return r.convertLogStore(ctx, h) }); err != nil {
			return err
		}
		return r.awaitCaughtUp(ctx, servers)
	})
}

// awaitCaughtUp waits until the servers are healthy voters, and each has stored a new log entry. Consul itself counts a
// server as healthy until it is 250 entries behind, even if it cannot write.
func (r *run) awaitCaughtUp(ctx context.Context, servers []*host) error {
	if err := r.awaitVoters(ctx, namesOf(servers)); err != nil {
		return err
	}
	var newest uint64
	err := poll(ctx, consulTimeout, func() error {
		if err := r.commitEntry(ctx); err != nil {
			return err
		}
		return inTurn(servers, func(h *host) error {
			index, err := h.consul.LogIndex(ctx)
			newest = max(newest, index)
			return err
		})
	})
	if err != nil {
		return err
	}
	return each(servers, func(h *host) error {
		return poll(ctx, consulTimeout, func() error {
			index, err := h.consul.LogIndex(ctx)
			if err == nil && index < newest {
				return errors.New("its Consul server does not store new log entries; see journalctl -u consul")
			}
			return err
		})
	})
}

// commitEntry commits a log entry that changes nothing, and with it all earlier ones.
func (r *run) commitEntry(ctx context.Context) error {
	_, err := r.entry.consul.Txn(ctx, consul.Delete("redfleet-unused"))
	return err
}

func (r *run) saveSnapshot(ctx context.Context) error {
	path := r.secretPath("consul/before-conversion-" + time.Now().UTC().Format("20060102T150405") + ".snap")
	r.result.Notes = append(r.result.Notes, path+" contains Consul's tokens; delete it when you no longer need it")
	return r.step("Consul", "save a snapshot as "+path, func() error {
		ctx, cancel := context.WithTimeout(ctx, r.request.Timeout)
		defer cancel()
		snapshot, err := r.entry.consul.Snapshot(ctx)
		if err != nil {
			return err
		}
		return writePrivate(path, snapshot)
	})
}

// convertLogStore restarts a server with an empty log, which the leader fills. It first takes the server's vote,
// because a voter that has forgotten its log could elect a leader that lacks committed writes.
func (r *run) convertLogStore(ctx context.Context, h *host) error {
	others := r.where(func(other *host) bool { return other != h && other.Has(specfile.RoleConsulServer) })
	r.entry = others[0]
	if _, err := h.run(ctx, nil, "stop", consulUnit); err != nil {
		return err
	}
	err := poll(ctx, consulTimeout, func() error {
		if err := r.entry.consul.RemoveVoter(ctx, h.Name); err != nil {
			return err
		}
		if r.entry.consul.RequireVoters(ctx, []string{h.Name}) == nil { // autopilot lags behind Raft
			return errors.New("Consul still lists the stopped server as a healthy voter")
		}
		return cmp.Or(r.entry.consul.RequireVoters(ctx, namesOf(others)), r.commitEntry(ctx))
	})
	if err != nil { // the quorum may need this server now
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		defer cancel()
		_, starting := h.shell(ctx, "systemctl start "+consulUnit)
		return errors.Join(err, starting)
	}
	settings := files{consulBootstrapFile: jsonFile(boltDBSettings())} // without bootstrap_expect
	if _, err := h.run(ctx, settings.archive(), "empty_consul_log"); err != nil {
		return err
	}
	return r.awaitConsul(ctx, h, false)
}
