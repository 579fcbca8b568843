package redis

import (
	"context"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/traffic"
)

// getKeysBatch is how many commands are sent to COMMAND GETKEYS at once, so that the server's clients barely wait.
const getKeysBatch = 200

// SampleCommands returns the commands that applications send to a server, in order, with their keys. The server finds
// the keys, because only it knows the syntax of every command and module.
func (n Network) SampleCommands(ctx context.Context, addr fleet.Addr, password string, o SampleOptions) ([]traffic.Command, error) {
	server := n.Server(addr, password)
	defer server.Close()
	table, err := server.Commands(ctx)
	if err != nil {
		return nil, err
	}
	var seen []monitored
	_, err = n.monitor(ctx, addr, password, monitorLimits{o.Window, o.MaxCommands, maxSampleBytes},
		func(m monitored) { seen = append(seen, m) })
	if err != nil {
		return nil, err
	}
	list, err := server.do(ctx, "CLIENT", "LIST")
	if err != nil {
		return nil, err
	}
	connections := sampledConnections{}
	for line := range strings.Lines(text(list)) {
		of := clientFields(line)
		connections.at(listedAddress(of)).identify(of)
	}
	internal := false
	seen = slices.DeleteFunc(seen, func(m monitored) bool {
		if m.address != "lua" { // the commands of a script follow it
			internal = connections.at(m.address).internal
		}
		return internal
	})
	var all []traffic.Command
	for batch := range slices.Chunk(seen, getKeysBatch) {
		var queries [][]any
		var queried []int
		for _, m := range batch {
			c := traffic.Command{Client: m.address, DB: m.db, Name: strings.ToUpper(m.args[0]), Args: m.args[1:]}
			args, query := make([][]byte, len(m.args)), command("COMMAND", "GETKEYS")
			for i, arg := range m.args {
				args[i], query = []byte(arg), append(query, arg)
			}
			if key := o.KeyOf(table, args); key != nil {
				c.Keys, queries, queried = []string{string(key)}, append(queries, query), append(queried, len(all))
			}
			all = append(all, c)
		}
		if len(queries) == 0 {
			continue
		}
		replies, err := server.pipeline(ctx, queries...)
		if err != nil {
			return nil, err
		}
		for i, reply := range replies { // a command that MONITOR has truncated keeps its first key
			for _, key := range items(reply.Val()) {
				all[queried[i]].Keys = append(all[queried[i]].Keys, text(key))
			}
		}
	}
	return all, nil
}

// MultiKeyCommands is like Commands, and also names those that can have several keys.
func (s *Server) MultiKeyCommands(ctx context.Context) (all map[string]Command, multiKey []string, _ error) {
	const name, flags, firstKey, lastKey = 0, 2, 3, 4
	reply, err := s.do(ctx, "COMMAND")
	all = map[string]Command{}
	parseCommands(all, reply)
	for _, item := range items(reply) {
		entry := items(item)
		if len(entry) <= lastKey || slices.Contains(items(entry[flags]), "pubsub") {
			continue
		}
		if number(entry[firstKey]) != number(entry[lastKey]) || slices.Contains(items(entry[flags]), "movablekeys") {
			multiKey = append(multiKey, strings.ToLower(text(entry[name])))
		}
	}
	return all, multiKey, err
}
