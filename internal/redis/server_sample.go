package redis

import (
	"cmp"
	"context"
	"strconv"
	"strings"
	"time"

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
	replies, err := server.pipelineAll(ctx, "CLIENT LIST", [][]any{command("INFO", "server"), command("COMMAND"), command("CLIENT", "LIST")})
	if err != nil {
		return sample, err
	}
	info, table, all, listedAt := Fields{}, map[string]Command{}, sampledConnections{}, time.Now()
	eachInfoLine(text(replies[0].Val()), info.set)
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
		all.at(m.address).count(m, o.KeyOf(table, args))
	})
	if err != nil {
		return sample, err
	}
	list, err := server.do(ctx, "CLIENT", "LIST")
	for line := range strings.Lines(text(list)) {
		of := clientFields(line)
		if c := all[listedAddress(of)]; c != nil {
			c.Connections++
			if c.identify(of); of["tot-net-out"] != "" {
				c.BytesOut = new(*cmp.Or(c.BytesOut, new(float64)) + parseFloat(of["tot-net-out"]))
			}
		}
	}
	delete(all, "lua") // the commands of scripts
	sample.RunID = info["run_id"]
	for _, c := range all {
		if !c.internal && (c.Connections > 0 || c.Commands > 0) {
			sample.Connections = append(sample.Connections, c.rates(seconds, time.Since(listedAt).Seconds()))
		}
	}
	return sample, err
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

type sampledConnections map[string]*sampledConnection

func (all sampledConnections) at(address string) *sampledConnection {
	if all[address] == nil {
		all[address] = &sampledConnection{Client: traffic.Client{Address: address}, keys: map[traffic.Key]int{}}
	}
	return all[address]
}

// sampledConnection has totals in place of the rates of Client.
type sampledConnection struct {
	traffic.Client
	keys       map[traffic.Key]int
	sentBefore float64
	// internal marks redfleet, Sentinel and other servers, but not a proxy's connections for its clients.
	internal bool
}

func (c *sampledConnection) identify(of map[string]string) {
	if c.Address == traffic.UnixSocket { // MONITOR does not tell these connections apart
		return
	}
	c.Name, c.User = traffic.Shorten(of["name"]), of["user"]
	c.internal = c.internal || isInternalName(c.Name) || strings.ContainsAny(of["flags"], "SM") ||
		strings.HasPrefix(c.User, fleet.OwnPrefix) && c.User != string(fleet.ForAdmin)
}

// count records a command. The commands are all that is known of a connection that closes before it is listed.
func (c *sampledConnection) count(m monitored, key []byte) {
	c.Commands++
	c.BytesIn += float64(len("*\r\n") + len(strconv.Itoa(len(m.args))))
	for _, arg := range m.args {
		c.BytesIn += float64(len("$\r\n\r\n") + len(strconv.Itoa(len(arg))) + len(arg))
	}
	if key != nil {
		c.keys[traffic.Key{Name: traffic.Shorten(key), DB: m.db}]++
	}
	switch name, n := strings.ToLower(m.args[0]), len(m.args); {
	case name == "restore-asking": // slot migration
		c.internal = true
	case (name == "hello" || name == "client") && n > 2 && strings.EqualFold(m.args[n-2], "setname"):
		c.identify(map[string]string{"name": m.args[n-1], "user": c.User})
	}
}

// rates converts the totals. monitored and listed are the seconds that MONITOR and the two client lists cover.
func (c *sampledConnection) rates(monitored, listed float64) traffic.Connection {
	out := traffic.Connection{Client: c.Client}
	out.Connections, out.Commands, out.BytesIn = max(c.Connections, 1), c.Commands/monitored, c.BytesIn/monitored
	if c.BytesOut != nil {
		out.BytesOut = new(max(*c.BytesOut-c.sentBefore, 0) / listed)
	}
	for key, commands := range c.keys {
		key.Commands = float64(commands) / monitored
		out.Keys = append(out.Keys, key)
	}
	return out
}
