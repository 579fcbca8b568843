package redis

import (
	"context"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// BackupHost is the address that a backup announces when it acts as a replica. It never resolves,
// so sentinels ignore it (sentinel.c, createSentinelAddr). Info.Replicas omits it.
const BackupHost = "redfleet-backup.invalid"

// Point is a server's state at one instant, from a single INFO.
type Point struct {
	// Info lacks the fields that come from settings.
	Info
	// Oldest is the offset of the first byte in the backlog; 0 without one.
	Oldest int64
	// BacklogSize is how many bytes the backlog can hold.
	BacklogSize int64
	// Fading counts the keys with expiring fields.
	Fading int64
}

// Point reads the server's state. If pause is positive, it first pauses writes in the same round
// trip.
func (s *Server) Point(ctx context.Context, pause time.Duration) (Point, error) {
	commands := [][]any{command("CLIENT", "PAUSE", pause.Milliseconds(), "WRITE"), command("INFO")}
	if pause <= 0 {
		commands = commands[1:]
	}
	replies, err := s.pipeline(ctx, commands...)
	if err != nil {
		return Point{}, err
	}
	var all string
	for i, r := range replies {
		if all, err = r.Text(); err != nil {
			return Point{}, s.wrapError(text(commands[i][0]), err)
		}
	}
	p := Point{Info: Info{GoodReplicas: notCounted}}
	EachInfoLine(all, func(key, value string) {
		p.parseField(key, value)
		if key == "repl_backlog_first_byte_offset" {
			p.Oldest = number(value)
		}
		if key == "repl_backlog_size" {
			p.BacklogSize = number(value)
		}
		if numbered(key, "db") {
			of := FieldsOf(value)
			p.Fading += number(of["subexpiry"]) + number(of["keys_with_volatile_items"])
		}
	})
	p.finishParsing()
	return p, nil
}

// Owns returns a cluster master's slots and whether any are migrating. p identifies the engine,
// because an unknown command would add to the server's error count.
func (s *Server) Owns(ctx context.Context, p Point) (slots fleet.Slots, moving bool, err error) {
	view, _, err := s.Cluster(ctx)
	if err != nil || len(view.Open()) > 0 {
		return view.Self().Slots, true, err
	}
	method, question := BySource, command("CLUSTER", "GETSLOTMIGRATIONS")
	if p.Engine == fleet.EngineRedis {
		method, question = ByTarget, command("CLUSTER", "MIGRATION", "STATUS", "ALL")
	}
	if series := fleet.SeriesNumber(p.Version); series >= 900 || method == ByTarget && series >= 804 {
		var reply any
		reply, err = s.do(ctx, question...)
		moving = anyTaskRunning(method, items(reply))
	}
	return view.Self().Slots, moving, err
}
