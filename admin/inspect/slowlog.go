package inspect

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/stats"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// maxSlowEntries limits the size of the result, which can have 4 KiB of arguments per entry.
const maxSlowEntries = 1000

// SlowLogRequest is the request of [ShowSlowLog].
type SlowLogRequest struct {
	Group string `arg:"group"`
	Count int    `flag:"count" default:"20" help:"show the newest <N> entries"`
}

// SlowLog is the JSON of `slowlog`; docs/reference/json.md describes it.
type SlowLog struct {
	Fleet string `json:"fleet"`
	Group string `json:"group"`
	// Entries holds the entries of all servers, newest first.
	Entries []stats.SlowEntry `json:"entries"`
	// Unanswered lists the servers whose entries are missing.
	Unanswered []fleet.Addr `json:"unanswered,omitempty"`
}

// ShowSlowLog returns a group's slow log with the arguments. These are data, so it reads them from the servers with the
// group's password. It fails only if no server responds.
func ShowSlowLog(ctx context.Context, c *admin.Client, r SlowLogRequest, ui admin.UI) (_ *SlowLog, err error) {
	s := c.Begin("slowlog", ui)
	defer s.End(&err)
	if r.Count < 1 || r.Count > maxSlowEntries {
		return nil, admin.Usagef("--count is %d; it must be from 1 to %d", r.Count, maxSlowEntries)
	}
	g, err := openForData(ctx, s, r.Group)
	if err != nil {
		return nil, err
	}
	all, _ := serversOf(g.Only(r.Group))
	servers, network := all[r.Group], g.Servers.Network.For(fleet.ForMetrics, g.Servers.Own)
	entries, failures := make([][]stats.SlowEntry, len(servers)), make([]error, len(servers))
	var queries errgroup.Group
	queries.SetLimit(admin.MaxQueries)
	for i, server := range servers {
		queries.Go(func() error {
			client := network.Stats(server.Addr, g.Servers.Password, topTimeout)
			defer client.Close()
			entries[i], failures[i] = client.SlowCommands(ctx, r.Count, true)
			for j := range entries[i] {
				entries[i][j].Node, entries[i][j].Addr = server.Node, server.Addr
			}
			return failures[i]
		})
	}
	if err := queries.Wait(); err != nil && !slices.Contains(failures, nil) {
		return nil, fmt.Errorf("no server of group %q returned its slow log: %w", r.Group, err)
	}
	log := &SlowLog{Fleet: s.Fleet, Group: r.Group,
		Entries: append([]stats.SlowEntry{}, stats.Newest(slices.Concat(entries...), r.Count)...)}
	markProxyHosts(log.Entries, proxiesToSample(g.State, r.Group))
	for i, err := range failures {
		if err != nil {
			log.Unanswered = append(log.Unanswered, servers[i].Addr)
			s.Progressf("warning: the entries of the server on %s are missing: %v", servers[i].Node, err)
		}
	}
	return log, nil
}

// markProxyHosts sets MaybeProxy. A proxy's dedicated connections carry the names of its clients, so only the host
// reveals them.
func markProxyHosts(entries []stats.SlowEntry, proxies []sampledProxy) {
	hostOf := func(e stats.SlowEntry) string {
		host, _, _ := net.SplitHostPort(e.Client)
		return host
	}
	proxyAt := map[string]string{}
	for _, p := range proxies {
		proxyAt[p.host] = p.name
	}
	for _, e := range entries {
		if e.Proxy != "" {
			proxyAt[hostOf(e)] = e.Proxy
		}
	}
	for i, e := range entries {
		if e.Proxy == "" && hostOf(e) != "" {
			entries[i].MaybeProxy = proxyAt[hostOf(e)]
		}
	}
}

// openForData is OpenGroup for a command that shows keys or values. It records that in the audit log, and its
// errors name the missing role or key.
func openForData(ctx context.Context, s *admin.Session, group string) (admin.LiveGroup, error) {
	g, err := s.OpenGroup(ctx, group)
	command, _ := rbac.Named(s.Command)
	switch h := s.DelegatingHolder(); {
	case h != nil && !h.May(command, group):
		return g, admin.MissingRole(*h, s.Fleet, command, group, nil)
	case errors.Is(err, secret.ErrNoKey):
		return g, fmt.Errorf("%w, or use --api, which needs no key if Consul has ACLs", err)
	case err == nil:
		s.AuditRead(ctx, group)
	}
	return g, err
}
