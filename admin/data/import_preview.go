package data

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/traffic"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/shards"
	"github.com/redfleet/redfleet/internal/text"
	"github.com/redfleet/redfleet/proxy/relay"
)

// maxChecked limits the commands of each server that are checked against a cluster's rules.
const maxChecked = 30_000

// masterFacts is what a group's first master reports about itself.
type masterFacts struct {
	info     redis.Fields
	settings map[string]string
	commands map[string]redis.Command
	// multiKey names the commands that can have several keys.
	multiKey []string
}

func queryMaster(ctx context.Context, group shards.Servers) (f masterFacts, _ error) {
	found, err := group.Find(ctx)
	if err != nil {
		return f, err
	}
	server := group.Network.Source(found[0].Master, group.Password)
	defer server.Close()
	if f.info, err = server.Info(ctx, "default"); err != nil {
		return f, err
	}
	if f.commands, f.multiKey, err = server.MultiKeyCommands(ctx); err != nil {
		return f, err
	}
	f.settings, err = server.ConfigGet(ctx, "appendonly", "appendfsync", "no-appendfsync-on-rewrite", "save",
		"min-replicas-to-write", "min-replicas-max-lag", "maxmemory-policy", "notify-keyspace-events", "cluster-databases")
	return f, err
}

func (f masterFacts) number(setting string) int {
	n, _ := strconv.Atoi(f.settings[setting])
	return n
}

func (f masterFacts) cluster() traffic.Cluster {
	return traffic.Cluster{
		LastDB:         max(f.number("cluster-databases")-1, 0),
		SortsByPattern: fleet.SeriesNumber(cmp.Or(f.info["valkey_version"], f.info["redis_version"])) >= 704,
	}
}

// movePreview predicts what changes for the clients that move from one group to another.
type movePreview struct {
	source, target fleet.GroupSpec
	from, to       masterFacts
	// sampled has the commands of each server, and gaps describes the servers that could not be sampled.
	sampled [][]traffic.Command
	gaps    []string
}

func newMovePreview(ctx context.Context, source, target admin.LiveGroup) (_ *movePreview, err error) {
	p := &movePreview{source: source.Spec, target: target.Spec}
	if p.from, err = queryMaster(ctx, source.Servers); err != nil {
		return nil, fmt.Errorf("cannot read the settings of group %s: %w", source.Spec.Name, err)
	}
	if p.to, err = queryMaster(ctx, target.Servers); err != nil {
		return nil, fmt.Errorf("cannot read the settings of group %s: %w", target.Spec.Name, err)
	}
	return p, nil
}

// monitorTimeout limits the sampling of commands, and monitorRequestTimeout each request to a server.
const monitorTimeout, monitorRequestTimeout = 15 * time.Second, 2 * time.Second

// sampleCommands records the commands that the servers of the source run in a short time.
func (p *movePreview) sampleCommands(ctx context.Context, servers shards.Servers) {
	servers.Network.Timeout = monitorRequestTimeout
	ctx, cancel := context.WithTimeout(ctx, monitorTimeout)
	defer cancel()
	p.sampled = make([][]traffic.Command, len(servers.Addrs))
	failures := make([]error, len(servers.Addrs))
	var all sync.WaitGroup
	for i, addr := range servers.Addrs {
		all.Go(func() {
			p.sampled[i], failures[i] = servers.Network.SampleCommands(ctx, addr, servers.Password,
				redis.SampleOptions{Window: traffic.ProxyWindow, MaxCommands: maxChecked, KeyOf: relay.KeyOf})
			relay.Classify(p.to.commands, p.sampled[i])
		})
	}
	all.Wait()
	for i, err := range failures {
		if err != nil {
			p.gaps = append(p.gaps, fmt.Sprintf("Not examined: the commands on %s (%v).", servers.Addrs[i], err))
		}
	}
}

// describeMisfits describes what a cluster would not run as the source does, and what that prediction is based on.
func (p *movePreview) describeMisfits(clients traffic.Samples) (lines []string) {
	cluster, commands := p.to.cluster(), 0
	var sampled traffic.Misfits
	for _, server := range p.sampled {
		cluster.Check(server, &sampled)
		commands += len(server)
	}
	open, connections, outdated := clients.OpenMisfits(cluster)
	for _, m := range open {
		lines = append(lines, describeMisfit(m, text.Count(m.Count, "open connection")+", such as "+m.Client))
	}
	for _, m := range sampled {
		lines = append(lines, describeMisfit(m, "sampled "+text.Count(m.Count, "time")))
	}
	for _, db := range p.databasesWithKeys() {
		if db > cluster.LastDB {
			lines = append(lines, fmt.Sprintf("Database %d has keys, but the cluster has no such database.", db))
		}
	}
	if events := p.from.settings["notify-keyspace-events"]; strings.ContainsAny(events, "KE") {
		lines = append(lines, fmt.Sprintf("The proxies would refuse subscriptions to keyspace events, which group %s "+
			"publishes (notify-keyspace-events %s).", p.source.Name, events))
	}
	lines = append(lines, p.describeCounts(clients.Calls(), cluster)...)
	lines = append(lines, p.gaps...)
	if n := clients.Uncounted(); n > 0 {
		lines = append(lines, "Not examined: the command counts of "+text.Count(n, "server")+".")
	}
	for _, name := range outdated {
		lines = append(lines, "Not examined: the connections of proxy "+name+"; upgrade redfleet on its host.")
	}
	uptime, _ := time.ParseDuration(p.from.info["uptime_in_seconds"] + "s")
	return append(lines, fmt.Sprintf("Examined: %s of the proxies, the servers' connections and settings, their "+
		"command counts (the master started %s ago), and a sample of %s from up to %s. The keys of commands outside "+
		"the sample are not known.", text.Count(connections, "open connection"), fleet.Duration(uptime),
		text.Count(commands, "command"), traffic.ProxyWindow))
}

func (p *movePreview) databasesWithKeys() (databases []int) {
	for field := range p.from.info {
		var db int
		if n, _ := fmt.Sscanf(field, "db%d", &db); n == 1 {
			databases = append(databases, db)
		}
	}
	slices.Sort(databases)
	return databases
}

func describeMisfit(m traffic.Misfit, evidence string) string {
	what := m.What
	if m.Keys != nil {
		what += ", such as " + strings.Join(m.Keys, " and ")
	}
	switch m.Effect {
	case traffic.Split:
		return fmt.Sprintf("The proxies would split, and no longer run atomically, %s (%s).", what, evidence)
	case traffic.OneShard:
		return fmt.Sprintf("Only one shard would run %s (%s).", what, evidence)
	}
	return fmt.Sprintf("The cluster would refuse %s (%s).", what, evidence)
}

// describeCounts names the commands that the servers have counted, and that fail in a cluster always or with some
// arguments.
func (p *movePreview) describeCounts(calls map[string]int, cluster traffic.Cluster) (lines []string) {
	const (
		always   = "The cluster would refuse these commands, which have run since the servers started"
		database = "Check the databases that these commands have named, because the cluster has "
		scripts  = "Check that all scripts declare their keys, keep them in one slot, and do not call KEYS or SCAN"
		sorts    = "Check that SORT is not used with BY, GET or STORE"
		slots    = "Check that the keys of each of these commands or transactions are in one slot"
	)
	databases := database + text.Count(cluster.LastDB+1, "database")
	byAdvice := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(calls)) {
		_, exists := p.to.commands[name]
		upper, known, advice := strings.ToUpper(name), p.from.commands[name], ""
		switch {
		case name == "swapdb", name == "move" && cluster.LastDB == 0,
			!exists && (known.Reads || known.Writes) && !known.Container:
			advice = always
		case name == "select", name == "move":
			advice = databases
		case strings.HasPrefix(name, "eval"), strings.HasPrefix(name, "fcall"):
			advice = scripts
		case name == "sort", name == "sort_ro":
			advice = sorts
		case name == "exec", name == "ssubscribe", slices.Contains(p.to.multiKey, name) && !traffic.Splits(upper):
			advice = slots
		}
		byAdvice[advice] = append(byAdvice[advice], fmt.Sprintf("%s (%s)", upper, text.Count(calls[name], "call")))
	}
	for _, advice := range []string{always, databases, scripts, sorts, slots} {
		if names := byAdvice[advice]; names != nil {
			lines = append(lines, advice+": "+strings.Join(names, ", ")+".")
		}
	}
	return lines
}
