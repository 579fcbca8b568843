package speccheck

import (
	"context"
	"fmt"

	"github.com/redfleet/redfleet/internal/engine"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redisconf"
	"github.com/redfleet/redfleet/templates"
)

// memoryWarnings tell of a replication backlog that leaves too little of maxmemory
// for data: it counts against the limit, so that a server evicts keys to make room for
// it, and in the end refuses every write.
func memoryWarnings(g fleet.GroupSpec) []fleet.Problem {
	limit, _ := sizeOf(g.Config, "maxmemory")
	backlog, name := sizeOf(g.Config, "repl-backlog-size")
	if limit == 0 || backlog <= limit/2 {
		return nil
	}
	return []fleet.Problem{{Path: "config." + name, Message: fmt.Sprintf(
		"the backlog counts against maxmemory (%d MB) and leaves %d MB of it for data: keys are evicted, and writes refused, to make room; "+
			"leave it out, and it takes a sixteenth", limit>>20, max(0, limit-backlog)>>20)}}
}

// What a server takes before it has any data, in bytes. All but connectionSize are more
// than it is, and spare a question to the engine where maxmemory is far above it.
const (
	// connectionSize is one that is in use; 15 to 35 KB were measured, 60 KB with 6.2.
	connectionSize = 32 << 10
	// emptySize is an empty server with the engine's own settings: about 1 MB.
	emptySize = 4 << 20
	// databaseSize is each of databases: 450 to 950 bytes.
	databaseSize = 2 << 10
	// clientSize is each of maxclients, whether it is there or not.
	clientSize = 100
)

// room finds a maxmemory that leaves nothing for data: with it a server evicts every key,
// and in the end refuses every write.
func (e *Engines) room(ctx context.Context, g fleet.GroupSpec, v engine.Verdict) ([]finding, error) {
	limit, _ := sizeOf(g.Config, "maxmemory")
	databases, _ := sizeOf(g.Config, "databases")
	clients, _ := sizeOf(g.Config, "maxclients")
	own := ownMemory(g)
	ample := own + emptySize + databases*databaseSize + clients*clientSize
	if limit == 0 || limit >= ample || v.Refused(written(g.Config, "maxmemory")) {
		return nil, nil
	}
	eng, err := e.Find(ctx, g.EngineSpec().String())
	if err != nil {
		return nil, err
	}
	empty, err := eng.Empty(ctx, g.Config, v)
	if err != nil || empty+own <= limit {
		return nil, err
	}
	return []finding{{directives: []string{"maxmemory", "databases", "maxclients", "repl-backlog-size"}, message: fmt.Sprintf(
		"this is %d bytes, and without any data a server takes %d: %s uses %d while it is empty, and the replication backlog and the group's own connections "+
			"%d; so it would evict every key and refuse every write; give more, and mind the unit, as in 512mb", limit, empty+own, eng, empty, own)}}, nil
}

// ownMemory is what counts against maxmemory because of the group: its backlog, which is
// soon filled, and its connections. Of a backlog that the spec makes larger than usual
// memoryWarnings tell.
func ownMemory(g fleet.GroupSpec) int64 {
	size := int64(ownConnections(g)) * connectionSize
	if g.Copies() < 2 {
		return size // without a replica there is no backlog
	}
	backlog := templates.BacklogSize(g.Config)
	if own, name := sizeOf(g.Config, "repl-backlog-size"); name != "" {
		backlog = min(own, backlog)
	}
	return size + backlog
}

// ownConnections are those that a group itself has to its master: two of each sentinel, one
// of each replica and one of the agent.
func ownConnections(g fleet.GroupSpec) int { return 2*len(g.Sentinel.Nodes) + g.Copies() }

// sizeOf is a directive's size in bytes, with its name as it was written; 0 where it
// is not set or is none.
func sizeOf(config fleet.Directives, directive string) (size int64, name string) {
	if name = written(config, directive); name != "" {
		size, _ = redisconf.Size(config.Value(name))
	}
	return size, name
}
