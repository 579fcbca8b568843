package relay

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/internal/ha/traffic"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/proxy/luascan"
)

// Classify adds to each command how the proxy of a cluster with the given command table would treat it.
func Classify(table map[string]redis.Command, commands []traffic.Command) {
	r := &Relay{Options: Options{Cluster: true}}
	r.route.Commands = table
	var unplaced *traffic.Command // the running script, if it chooses no shard
	for i, c := range commands {
		parsed := call{name: strings.ToLower(c.Name), args: [][]byte{[]byte(c.Name)}}
		for _, arg := range c.Args {
			parsed.args = append(parsed.args, []byte(arg))
			if parsed.name == "subscribe" || parsed.name == "psubscribe" {
				commands[i].KeyEvents = commands[i].KeyEvents || subscription{kindOf(parsed.name), arg}.namesKeyEvents()
			}
		}
		commands[i].AllShards = r.needsAllShards(parsed)
		switch isScript := strings.HasPrefix(parsed.name, "eval") || strings.HasPrefix(parsed.name, "fcall"); {
		case c.Client == "lua": // only its calls show what a script behind a hash or a function name does
			if unplaced != nil && commands[i].AllShards {
				unplaced.RefusedCall = c.Name
			}
		case isScript && lacksKey(parsed):
			unplaced = &commands[i]
			if parsed.name == "eval" || parsed.name == "eval_ro" {
				unplaced.RefusedCall = luascan.Script(c.Args[0]).WholeDatabase(parsed.args[3:])
			}
		default:
			unplaced = nil
		}
	}
}

// examineSessions finds the clients that a cluster would not serve in their current state. They may send nothing for
// hours, and need not have a connection to a server.
func (r *Relay) examineSessions() *traffic.Sessions {
	all := &traffic.Sessions{Wait: r.Limits.Wait}
	for _, s := range r.allSessions() {
		all.Count++
		traffic.Cluster{}.Check(s.stateAsCommands(), &all.Misfits)
	}
	return all
}

// stateAsCommands returns what the client would send to restore its state on a new connection.
func (s *session) stateAsCommands() (commands []traffic.Command) {
	client := traffic.UnixSocket
	if !s.Socket {
		client = s.remote.String()
	}
	add := func(c traffic.Command) {
		c.Client = cmp.Or(s.Name, client)
		commands = append(commands, c)
	}
	if s.Login.DB != 0 {
		add(traffic.Command{Name: "SELECT", DB: s.Login.DB})
	}
	if s.Tracks == redirectedTracking {
		add(traffic.Command{Name: "CLIENT", Args: []string{"TRACKING", "ON", "REDIRECT"}})
	}
	for sub := range s.subs.links {
		if sub.namesKeyEvents() {
			add(traffic.Command{Name: "SUBSCRIBE", KeyEvents: true})
			break
		}
	}
	if r := s.queue.head; r != nil && r.is(blocks) {
		args := resp.Args(nil, r.raw, -1)
		blocked := traffic.Command{Name: strings.ToUpper(keyword(args[0]))}
		for _, key := range blockedKeys(args) {
			blocked.Keys = append(blocked.Keys, string(key))
		}
		add(blocked)
	}
	return commands
}

// blockedKeys returns the keys of one of the engines' blocking commands.
func blockedKeys(args [][]byte) [][]byte {
	from, n := 1, 0
	switch keyword(args[0]) {
	case "blpop", "brpop", "bzpopmin", "bzpopmax":
		n = len(args) - 2
	case "brpoplpush", "blmove", "blmovem":
		n = 2
	case "blmpop", "bzmpop":
		from = 3
		n, _ = strconv.Atoi(string(args[min(2, len(args)-1)]))
	case "xread", "xreadgroup":
		from = streamOption(args, "streams") + 1
		n = (len(args) - from) / 2
	}
	if n <= 0 || n > len(args)-from { // the server is about to reject it
		return nil
	}
	return args[from : from+n]
}
