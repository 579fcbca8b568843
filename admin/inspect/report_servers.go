package inspect

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/stats"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/redact"
)

// reportedSlowEntries is the default length of a slow log.
const reportedSlowEntries = 128

// serverReport is what a bug report contains about one server.
type serverReport struct {
	Node       string            `json:"node"`
	Addr       fleet.Addr        `json:"addr"`
	Info       map[string]string `json:"info,omitempty"`
	Directives map[string]string `json:"directives,omitempty"`
	SlowLog    []stats.SlowEntry `json:"slow_log,omitempty"`
	err        error
}

// queryServers returns the reports of the servers by group, and notes the groups whose password it cannot read.
func (r *report) queryServers(ctx context.Context, s *admin.Session, state admin.State) map[string][]serverReport {
	const what, advice = "INFO, directives and slow logs", "run redfleet report with the fleet key (--key) and the role admin"
	servers, nodes := serversOf(state)
	if len(nodes) == 0 {
		return nil
	}
	key, err := s.SealingKey(ctx, state.Records)
	if err != nil {
		r.lacks("the servers' "+what, err, advice)
		return nil
	}
	reports := map[string][]serverReport{}
	var queries errgroup.Group
	queries.SetLimit(admin.MaxQueries)
	for _, group := range slices.Sorted(maps.Keys(servers)) {
		login, err := s.GroupServers(ctx, state.Records, key, group)
		if err != nil && ctx.Err() != nil {
			r.lacks(fmt.Sprintf("the %s of %s and later groups", what, group), err, "attach the output of redfleet top GROUP")
			break
		} else if err != nil {
			r.lacks(fmt.Sprintf("the %s of %s", what, group), err, advice)
			continue
		}
		reports[group] = make([]serverReport, len(servers[group]))
		for i, server := range servers[group] {
			one := &reports[group][i]
			one.Node, one.Addr = server.Node, server.Addr
			queries.Go(func() error {
				one.err = one.query(ctx, login.Network.For(fleet.ForMetrics, login.Own), login.Password)
				return nil
			})
		}
	}
	_ = queries.Wait() // the errors are in the reports
	return reports
}

// query fills in as much as the server returns, redacted.
func (r *serverReport) query(ctx context.Context, network redis.Network, password string) error {
	client, server := network.Stats(r.Addr, password, topTimeout), network.Server(r.Addr, password)
	defer client.Close()
	defer server.Close()
	all, err := client.Stats(ctx)
	redact.Info(all.Info)
	if r.Info = all.Info; err != nil {
		return err
	}
	r.Directives, err = server.ConfigGet(ctx, redact.Directives()...)
	slow, slowErr := client.SlowCommands(ctx, reportedSlowEntries, false)
	for _, e := range slow {
		e.Node, e.Addr, e.Command = r.Node, r.Addr, redact.Command(e.Command, r.Info)
		r.SlowLog = append(r.SlowLog, e)
	}
	return cmp.Or(err, slowErr)
}

// addServers adds a file for each group, and notes the servers that did not return everything.
func (r *report) addServers(reports map[string][]serverReport) {
	for _, group := range slices.Sorted(maps.Keys(reports)) {
		r.addJSON("servers/"+group+".json", reports[group])
		for _, server := range reports[group] {
			if server.err != nil {
				r.lacks(fmt.Sprintf("some or all details of the server of %s on %s", group, server.Node), server.err,
					"if the server is running, run redfleet report on a host that reaches it")
			}
		}
	}
}
