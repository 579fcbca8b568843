package templates

import (
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
)

// Seeds returns the single-valued defaults in the built-in redis.conf that redfleet does not own.
// An adopted server can differ from a new one in these. They assume an empty spec config and
// contain no secrets.
func Seeds(engine string) (map[string]string, error) {
	set, err := New("")
	if err != nil {
		return nil, err
	}
	rendered, err := set.Redis(RedisData{
		Node: Node{Bind: []string{"127.0.0.1"}, Dir: "/", Password: "none"}, Group: "none", Engine: engine,
		Topology: fleet.Replication, Addr: fleet.Addr{Host: "127.0.0.1", Port: fleet.DefaultPort},
		MasterAuth: "none", ReplicaPriority: DefaultReplicaPriority,
	})
	if err != nil {
		return nil, err
	}
	f, err := redisconf.Parse(rendered)
	if err != nil {
		return nil, err
	}
	out := map[string]string{}
	for _, d := range f.Directives() {
		if _, owned := fleet.OwnedDirective(d.Name); !owned {
			out[d.Name] = strings.Join(d.Args, " ")
		}
	}
	// The default depends on maxmemory. No real server has 0, so an adopted server keeps its value.
	out["repl-backlog-size"] = "0"
	return out, nil
}
