package redis

import (
	"context"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/site"
)

// Connection is an entry of CLIENT LIST.
type Connection struct {
	// ID increases with each connection to a server process.
	ID int64
	// From is the remote address, and Port the local port.
	From fleet.Addr
	Port int
	// Replica and Sentinel identify the kind of peer. Site marks a standby server, or a client from ForSite.
	Replica, Sentinel, Site bool
}

// Connections returns all connections, including the caller's.
func (s *Server) Connections(ctx context.Context) ([]Connection, error) {
	list, err := s.do(ctx, "CLIENT", "LIST")
	return parseClientList(text(list)), err
}

// ConnectionID returns the ID of one of this client's connections.
func (s *Server) ConnectionID(ctx context.Context) (int64, error) {
	id, err := s.do(ctx, "CLIENT", "ID")
	return number(id), err
}

func parseClientList(list string) (all []Connection) {
	for line := range strings.Lines(list) {
		var c Connection
		for _, field := range strings.Fields(line) {
			switch key, value, _ := strings.Cut(field, "="); key {
			case "id":
				c.ID, _ = strconv.ParseInt(value, 10, 64)
			case "addr":
				_ = c.From.UnmarshalText([]byte(value)) // missing while closing
			case "laddr":
				c.Port, _ = strconv.Atoi(value[strings.LastIndexByte(value, ':')+1:])
			case "name":
				c.Sentinel, c.Site = strings.HasPrefix(value, "sentinel-"), c.Site || value == siteClient
			case "user":
				c.Site = c.Site || site.IsLogin(value)
			case "flags":
				c.Replica = strings.Contains(value, "S")
			}
		}
		all = append(all, c)
	}
	return all
}

// Relisten atomically sets directives, given as name-value pairs. Existing connections stay open;
// last is the highest ID accepted by the old listeners.
func (s *Server) Relisten(ctx context.Context, pairs ...any) (last int64, err error) {
	replies, err := s.pipeline(ctx, append(command("CONFIG", "SET"), pairs...), command("CLIENT", "LIST"))
	if err != nil {
		return 0, err
	}
	if err := replies[0].Err(); err != nil {
		return 0, s.wrapError("CONFIG SET", err)
	}
	list, err := replies[1].Text()
	for _, c := range parseClientList(list) {
		last = max(last, c.ID)
	}
	return last, s.wrapError("CLIENT LIST", err)
}

// End kills connections, ignoring those already closed.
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
	return s.wrapError("CLIENT KILL", replies[0].Err())
}
