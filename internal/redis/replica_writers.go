package redis

import (
	"cmp"
	"context"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/traffic"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// ReadOnlyCode is the code of the error with which a replica rejects a write.
const ReadOnlyCode = "READONLY"

const (
	// A client that also reads shows a write only at times, so the clients are listed repeatedly, up to maxSampleBytes.
	writerPolls, writerPollInterval = 20, 50 * time.Millisecond
	// maxWriterIdle is the age of the oldest write that counts.
	maxWriterIdle = time.Minute
)

// ReplicaWriter is a client that sends writes to a replica.
type ReplicaWriter struct {
	Server fleet.Addr `json:"server"`
	// Address is the client's host, or `unix-socket`. Behind a load balancer, it is the balancer's.
	Address string `json:"address"`
	Name    string `json:"name,omitempty"`
	User    string `json:"user,omitempty"`
	// Command is one of its rejected commands.
	Command string `json:"command"`
}

// ReplicaWriters returns the clients whose writes this server rejects because it is a replica. MONITOR omits rejected
// commands, so it relies on the last command of each connection.
func (s *Server) ReplicaWriters(ctx context.Context, addr fleet.Addr) ([]ReplicaWriter, error) {
	before, err := s.rejectedWrites(ctx)
	if before == 0 || err != nil {
		return nil, err
	}
	commands, err := s.do(ctx, "COMMAND")
	if err != nil {
		return nil, err
	}
	table := map[string]Command{}
	parseCommands(table, commands)
	writers, possible := map[ReplicaWriter]ReplicaWriter{}, map[ReplicaWriter]ReplicaWriter{}
	for polls, bytes := 0, 0; polls < writerPolls && bytes < maxSampleBytes; polls++ {
		list, err := s.do(ctx, "CLIENT", "LIST")
		if err = cmp.Or(err, ctxtime.Sleep(ctx, writerPollInterval)); err != nil {
			return nil, err
		}
		bytes += len(text(list))
		for line := range strings.Lines(text(list)) {
			of := clientFields(line)
			if isInternalName(of["name"]) || strings.ContainsAny(of["flags"], "SM") || seconds(of["idle"]) > maxWriterIdle {
				continue
			}
			client := ReplicaWriter{Server: addr, Address: listedAddress(of), Name: traffic.Shorten(of["name"]), User: of["user"]}
			if host, _, err := net.SplitHostPort(client.Address); err == nil {
				client.Address = host
			}
			w := client
			switch w.Command = of["cmd"]; {
			case table[w.Command].Writes:
				writers[client] = w
			case slices.Contains([]string{"exec", "eval", "evalsha", "fcall"}, w.Command) && seconds(of["idle"]) <= time.Second:
				possible[client] = w
			}
		}
	}
	after, err := s.rejectedWrites(ctx)
	if len(writers) == 0 && after > before { // a transaction or script may only read, so it counts if nothing else explains the errors
		writers = possible
	}
	return slices.SortedFunc(maps.Values(writers), func(a, b ReplicaWriter) int {
		return cmp.Or(cmp.Compare(a.Address, b.Address), cmp.Compare(a.Name, b.Name), cmp.Compare(a.User, b.User))
	}), err
}

// rejectedWrites returns a replica's number of READONLY errors, or 0 for a master.
func (s *Server) rejectedWrites(ctx context.Context) (int64, error) {
	replies, err := s.pipelineAll(ctx, "INFO", [][]any{command("INFO", "replication"), command("INFO", "errorstats")})
	if err != nil {
		return 0, err
	}
	var in Info
	for _, reply := range replies {
		EachInfoLine(text(reply.Val()), in.parseField)
	}
	if in.Role != fleet.RoleReplica {
		return 0, nil
	}
	return in.ErrorCounts[ReadOnlyCode], nil
}
