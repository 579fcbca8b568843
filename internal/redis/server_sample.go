package redis

import (
	"cmp"
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/traffic"
)

// maxSampleBytes ends a sample early if values are large.
const maxSampleBytes = 16 << 20

// SampleOptions configures SampleServer.
type SampleOptions struct {
	// The sample ends after Window or MaxCommands, whichever comes first.
	Window      time.Duration
	MaxCommands int
	// KeyOf returns the first key of a command, or nil.
	KeyOf func(table map[string]Command, args [][]byte) []byte
}

// SampleServer measures the load of a server's connections. It uses MONITOR, because Redis 7 counts no commands per
// connection, and reports keys in no other way.
func (n Network) SampleServer(ctx context.Context, addr fleet.Addr, password string, o SampleOptions) (sample traffic.ServerSample, _ error) {
	server := n.Server(addr, password)
	defer server.Close()
	replies, err := server.pipelineAll(ctx, "CLIENT LIST", [][]any{command("INFO", "ALL"), command("COMMAND"), command("CLIENT", "LIST")})
	if err != nil {
		return sample, err
	}
	before, table, all, listedAt := parseSampleInfo(replies[0].Val()), map[string]Command{}, sampledConnections{}, time.Now()
	parseCommands(table, replies[1].Val())
	for line := range strings.Lines(text(replies[2].Val())) {
		of := clientFields(line)
		c := all.at(listedAddress(of))
		c.identify(of)
		c.sentBefore += parseFloat(of["tot-net-out"])
	}
	seconds, err := n.monitor(ctx, addr, password, monitorLimits{o.Window, o.MaxCommands, maxSampleBytes}, func(m monitored) {
		args := make([][]byte, len(m.args))
		for i, arg := range m.args {
			args[i] = []byte(arg)
		}
		all.at(m.address).count(m, CommandName(table, args), o.KeyOf(table, args))
	})
	if err != nil {
		return sample, err
	}
	if replies, err = server.pipelineAll(ctx, "CLIENT LIST", [][]any{command("INFO", "ALL"), command("CLIENT", "LIST")}); err != nil {
		return sample, err
	}
	sample = parseSampleInfo(replies[0].Val())
	for name, now := range sample.Total {
		if was := before.Total[name]; now.Calls > was.Calls && now.Micros >= was.Micros { // unless the statistics were reset
			sample.Recent[name] = traffic.Cost{Calls: now.Calls - was.Calls, Micros: now.Micros - was.Micros}
		}
	}
	for line := range strings.Lines(text(replies[1].Val())) {
		of := clientFields(line)
		if c := all[listedAddress(of)]; c != nil {
			c.Connections++
			c.state = stateOf(of)
			c.Buffered += int64(parseFloat(of["omem"]))
			if c.identify(of); of["tot-net-out"] != "" {
				c.BytesOut = new(*cmp.Or(c.BytesOut, new(float64)) + parseFloat(of["tot-net-out"]))
			}
		}
	}
	delete(all, "lua") // the commands of scripts
	for _, c := range all {
		if !c.internal && (c.Connections > 0 || c.Commands > 0) {
			sample.Connections = append(sample.Connections, c.rates(seconds, time.Since(listedAt).Seconds()))
		}
	}
	return sample, nil
}

// ListConnections is like SampleServer, but needs no further connection, and measures no traffic.
func (c *StatsClient) ListConnections(ctx context.Context) (traffic.ServerSample, error) {
	replies, err := c.pipelineAll(ctx, "CLIENT LIST", [][]any{command("INFO", "ALL"), command("CLIENT", "LIST")})
	if err != nil {
		return traffic.ServerSample{}, err
	}
	sample := parseSampleInfo(replies[0].Val())
	for line := range strings.Lines(text(replies[1].Val())) {
		of := clientFields(line)
		one := sampledConnection{Client: traffic.Client{Address: listedAddress(of), Connections: 1, Unmeasured: true,
			Buffered: int64(parseFloat(of["omem"]))}}
		if one.identify(of); !one.internal {
			sample.Connections = append(sample.Connections, traffic.Connection{Client: one.Client, State: stateOf(of)})
		}
	}
	return sample, nil
}

// parseSampleInfo returns the part of a sample that is in INFO ALL.
func parseSampleInfo(reply any) traffic.ServerSample {
	info := ParseInfo(text(reply))
	sample := traffic.ServerSample{RunID: info["run_id"], Master: info["role"] == "master", Total: traffic.Costs{}, Recent: traffic.Costs{}}
	for field, value := range info {
		if name, ok := strings.CutPrefix(field, "cmdstat_"); ok {
			of := FieldsOf(value)
			sample.Total[strings.ToLower(name)] = traffic.Cost{Calls: parseFloat(of["calls"]), Micros: parseFloat(of["usec"])}
		}
	}
	return sample
}

// CommandName returns a command's name in INFO commandstats. It names only what is in the table, because a mistyped
// command or subcommand could be a password.
func CommandName(table map[string]Command, args [][]byte) string {
	const longest = 64
	word := func(i int) string { return strings.ToLower(string(args[i][:min(len(args[i]), longest)])) }
	name := word(0)
	c, known := table[name]
	if !known {
		return "(unknown)"
	}
	if c.Container && len(args) > 1 {
		full := name + "|" + word(1)
		if _, known := table[full]; known {
			return full
		}
	}
	return name
}

func parseFloat(text string) float64 {
	n, _ := strconv.ParseFloat(text, 64)
	return n
}

// listedAddress returns the address of an entry of CLIENT LIST as MONITOR shows it.
func listedAddress(of map[string]string) string {
	if strings.Contains(of["flags"], "U") {
		return traffic.UnixSocket
	}
	return of["addr"]
}

// stateOf returns the state in an entry of CLIENT LIST.
func stateOf(of map[string]string) traffic.State {
	state := traffic.State{DB: int(parseFloat(of["db"])), Redirects: parseFloat(of["redir"]) > 0}
	if strings.Contains(of["flags"], "b") {
		state.Blocked = of["cmd"]
	}
	return state
}

type sampledConnections map[string]*sampledConnection

func (all sampledConnections) at(address string) *sampledConnection {
	if all[address] == nil {
		all[address] = &sampledConnection{Client: traffic.Client{Address: address}, keys: map[traffic.Key]int{},
			calls: map[string]int{}}
	}
	return all[address]
}

// sampledConnection has totals in place of the rates of Client.
type sampledConnection struct {
	traffic.Client
	keys       map[traffic.Key]int
	calls      map[string]int
	sentBefore float64
	state      traffic.State
	// internal marks redfleet, Sentinel and other servers, but not a proxy's connections for its clients.
	internal bool
}

func (c *sampledConnection) identify(of map[string]string) {
	if c.Address == traffic.UnixSocket { // MONITOR does not tell these connections apart
		return
	}
	c.Name, c.User = traffic.Shorten(of["name"]), of["user"]
	replicates := strings.ContainsAny(of["flags"], "SM")
	internalUser := strings.HasPrefix(c.User, fleet.OwnPrefix) && c.User != string(fleet.ForAdmin)
	c.internal = c.internal || isInternalName(c.Name) || replicates || internalUser
}

// count records a command. The commands are all that is known of a connection that closes before it is listed.
func (c *sampledConnection) count(m monitored, name string, key []byte) {
	c.Commands++
	c.calls[name]++
	c.BytesIn += float64(len("*\r\n") + len(strconv.Itoa(len(m.args))))
	for _, arg := range m.args {
		c.BytesIn += float64(len("$\r\n\r\n") + len(strconv.Itoa(len(arg))) + len(arg))
	}
	if key != nil {
		c.keys[traffic.Key{Name: escape.KeyName(traffic.Shorten(key)), DB: m.db}]++
	}
	switch word, n := strings.ToLower(m.args[0]), len(m.args); {
	case word == "restore-asking": // slot migration
		c.internal = true
	case (word == "hello" || word == "client") && n > 2 && strings.EqualFold(m.args[n-2], "setname"):
		c.identify(map[string]string{"name": m.args[n-1], "user": c.User})
	}
}

// rates converts the totals. monitored and listed are the seconds that MONITOR and the two client lists cover.
func (c *sampledConnection) rates(monitored, listed float64) traffic.Connection {
	out := traffic.Connection{Client: c.Client, State: c.state}
	out.Connections, out.Commands, out.BytesIn = max(c.Connections, 1), c.Commands/monitored, c.BytesIn/monitored
	out.Main = traffic.Rates(c.calls, monitored)
	if c.BytesOut != nil {
		out.BytesOut = new(max(*c.BytesOut-c.sentBefore, 0) / listed)
	}
	for key, commands := range c.keys {
		key.Commands = float64(commands) / monitored
		out.Keys = append(out.Keys, key)
	}
	return out
}
