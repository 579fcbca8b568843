package redis

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/fleet"
)

// bulkTimeout allows for busy or distant servers during an import.
const bulkTimeout = 10 * time.Second

// Source is a client for an import. The server may be unmanaged and reject Observe's commands.
type Source struct{ *Server }

// Source prepares an import client.
func (n Network) Source(addr fleet.Addr, password string) Source {
	return Source{&Server{conn: n.dial(addr, password, bulkTimeout)}}
}

// Info returns an INFO section. It also works on sentinels.
func (s Source) Info(ctx context.Context, section string) (Fields, error) {
	reply, err := s.do(ctx, "INFO", section)
	return ParseInfo(text(reply)), err
}

// Streams returns those of names that are streams in db.
func (s Source) Streams(ctx context.Context, db int, names []string) (streams []string, _ error) {
	commands := make([][]any, len(names))
	for i, name := range names {
		commands[i] = command("TYPE", name)
	}
	replies, err := s.inDatabase(ctx, db, commands...)
	for i, reply := range replies {
		if reply == "stream" {
			streams = append(streams, names[i])
		}
	}
	return streams, err
}

// inDatabase sends commands to a database, and leaves the connection in database 0.
func (s Source) inDatabase(ctx context.Context, db int, commands ...[]any) ([]any, error) {
	replies, err := s.pipeline(ctx, append(append([][]any{command("SELECT", db)}, commands...), command("SELECT", 0))...)
	if err != nil {
		return nil, err
	}
	if err := replies[0].Err(); err != nil && db != 0 { // the commands have read database 0
		return nil, s.wrapError("SELECT", err)
	}
	values := make([]any, len(commands))
	for i, r := range replies[1 : 1+len(commands)] {
		values[i] = r.Val()
		if r.Err() == nil {
			continue
		}
		err := s.wrapError(text(commands[i][0]), r.Err())
		if code, _, _ := strings.Cut(r.Err().Error(), " "); code == "ASK" || code == "TRYAGAIN" || code == "CLUSTERDOWN" {
			err = fmt.Errorf("%w: %w", ErrMoved, err)
		}
		return nil, err
	}
	return values, nil
}

// Try sends commands to find out whether the server allows them. It returns the error reply to each, or nil.
func (s Source) Try(ctx context.Context, commands ...[]any) ([]error, error) {
	replies, err := s.pipeline(ctx, commands...)
	refusals := make([]error, len(replies))
	for i, r := range replies {
		if !errors.Is(r.Err(), goredis.Nil) {
			refusals[i] = r.Err()
		}
	}
	return refusals, err
}

// SearchIndexes returns the names of the indexes of the search module.
func (s Source) SearchIndexes(ctx context.Context) (names []string, _ error) {
	reply, err := s.do(ctx, "FT._LIST")
	list, _ := reply.([]any)
	for _, name := range list {
		names = append(names, text(name))
	}
	return names, err
}

// Publish sends a message and returns the number of receivers on this server.
func (s Source) Publish(ctx context.Context, channel, message string) (int64, error) {
	reply, err := s.do(ctx, "PUBLISH", channel, message)
	return number(reply), err
}
