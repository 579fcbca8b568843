package redis

import (
	"context"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Connection is one that a server has.
type Connection struct {
	// ID is higher for each later one of a process.
	ID int64
	// From is the other end, Port the server's own.
	From fleet.Addr
	Port int
	// Replica: it is a replica's link. Sentinel: it is a sentinel's.
	Replica, Sentinel bool
}

// Connections are all that the server has, this one among them.
func (s *Server) Connections(ctx context.Context) ([]Connection, error) {
	list, err := s.do(ctx, "CLIENT", "LIST")
	return connections(text(list)), err
}

// ConnectionID is that of a connection of this client.
func (s *Server) ConnectionID(ctx context.Context) (int64, error) {
	id, err := s.do(ctx, "CLIENT", "ID")
	return number(id), err
}

func connections(list string) (all []Connection) {
	for line := range strings.Lines(list) {
		var c Connection
		for _, field := range strings.Fields(line) {
			switch key, value, _ := strings.Cut(field, "="); key {
			case "id":
				c.ID, _ = strconv.ParseInt(value, 10, 64)
			case "addr":
				_ = c.From.UnmarshalText([]byte(value)) // one that is closing has none
			case "laddr":
				c.Port, _ = strconv.Atoi(value[strings.LastIndexByte(value, ':')+1:])
			case "name":
				c.Sentinel = strings.HasPrefix(value, "sentinel-")
			case "flags":
				c.Replica = strings.Contains(value, "S")
			}
		}
		all = append(all, c)
	}
	return all
}

// Relisten sets directives, as name and value in turn, all or none. Open connections stay; last is the ID of the
// newest that the listeners from before have taken.
func (s *Server) Relisten(ctx context.Context, pairs ...any) (last int64, err error) {
	replies, err := s.pipeline(ctx, append(command("CONFIG", "SET"), pairs...), command("CLIENT", "LIST"))
	if err != nil {
		return 0, err
	}
	if err := replies[0].Err(); err != nil {
		return 0, s.fail("CONFIG SET", err)
	}
	list, err := replies[1].Text()
	for _, c := range connections(list) {
		last = max(last, c.ID)
	}
	return last, s.fail("CLIENT LIST", err)
}

// End closes connections; one that is gone is no error.
func (s *Server) End(ctx context.Context, these ...Connection) error {
	if len(these) == 0 {
		return nil
	}
	commands := make([][]any, len(these))
	for i, c := range these {
		commands[i] = command("CLIENT", "KILL", "ID", c.ID)
	}
	replies, err := s.pipeline(ctx, commands...)
	if err != nil {
		return err
	}
	return s.fail("CLIENT KILL", replies[0].Err())
}
