package redis

import (
	"context"
	"slices"
	"strings"
)

// Calls returns how often a command has run since startup or CONFIG RESETSTAT. It includes the calls of scripts and
// those from a master, but not those in a loaded AOF.
func (in *Info) Calls(command string) (calls int64) {
	EachInfoLine(in.commandStats, func(name, stats string) {
		if strings.EqualFold(name, "cmdstat_"+command) { // the commands of a module can be in upper case
			calls += numberField(stats, "calls")
		}
	})
	return calls
}

// ScanPosition is a position in a scan of all databases. The zero value is both its start and its end.
type ScanPosition struct {
	db     int64
	cursor string
}

// scanStep is the number of keys that one call of FindIdempotentStream examines.
const scanStep = 250

// FindIdempotentStream examines the next keys of a master, and reports whether one of them is a stream that has
// received XADD with IDMP or IDMPAUTO. It returns the position to continue from.
func (s *Server) FindIdempotentStream(ctx context.Context, at ScanPosition) (found bool, next ScanPosition, _ error) {
	source, db := Source{s}, int(at.db)
	if at.cursor == "" {
		at.cursor = "0"
	}
	replies, err := source.inDatabase(ctx, db, command("SCAN", at.cursor, "COUNT", scanStep, "TYPE", "stream"))
	if err != nil {
		return false, next, err
	}
	page, _ := replies[0].([]any)
	if len(page) < 2 {
		return false, next, nil
	}
	names, _ := page[1].([]any)
	commands := [][]any{command("CLIENT", "NO-TOUCH", "ON"), command("SELECT", db)} // keep the order of eviction
	for _, name := range names {
		commands = append(commands, command("XINFO", "STREAM", name))
	}
	streams, err := s.pipeline(ctx, commands...)
	for _, reply := range streams { // a stream that is gone has an error and no fields
		fields, _ := reply.Val().([]any)
		if i := slices.Index(fields, any("iids-added")); i >= 0 && i+1 < len(fields) && number(fields[i+1]) > 0 {
			return true, next, nil
		}
	}
	if cursor := text(page[0]); err != nil || cursor != "0" {
		return false, ScanPosition{at.db, cursor}, err
	}
	keyspace, err := source.Info(ctx, "keyspace")
	for field := range keyspace {
		if n := number(strings.TrimPrefix(field, "db")); n > at.db && (next.db == 0 || n < next.db) {
			next.db = n
		}
	}
	return false, next, err
}
