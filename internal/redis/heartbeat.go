package redis

import (
	"context"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// A master's agent leaves its heartbeats on a sentinel as the name of a connection, PREFIX-TERM-NUMBER. This needs
// no port of its own and stores nothing, and the heartbeat disappears when the agent exits.

// Heartbeat is the latest heartbeat of one connection.
type Heartbeat struct {
	// Number increases within a Term.
	Term   string
	Number uint64
	// Client is the connection's ID, as read by Heartbeats.
	Client string
}

// SendHeartbeat leaves h on the sentinel, unless it is zero, and then returns the sentinel's entry for a master.
func (s *SentinelClient) SendHeartbeat(ctx context.Context, master, prefix string, h Heartbeat) (Instance, error) {
	commands := [][]any{command("CLIENT", "SETNAME", prefix+"-"+h.Term+"-"+strconv.FormatUint(h.Number, 10)),
		command("SENTINEL", "MASTER", master)}
	if h == (Heartbeat{}) {
		commands = commands[1:]
	}
	replies, err := s.pipelineAll(ctx, "heartbeat", commands)
	if err != nil {
		return Instance{}, err
	}
	entry, _ := replies[len(replies)-1].Slice()
	return parseInstance(entry), nil
}

// Heartbeats returns the sentinel's heartbeats with a prefix. If client is set, it reads only that connection, which
// is cheap however many clients the sentinel has.
func (s *SentinelClient) Heartbeats(ctx context.Context, prefix, client string) ([]Heartbeat, error) {
	list := command("CLIENT", "LIST")
	if client != "" {
		list = append(list, "ID", client)
	}
	reply, err := s.do(ctx, list...)
	var found []Heartbeat
	for line := range strings.Lines(text(reply)) {
		if _, rest, ok := strings.Cut(line, " name="+prefix+"-"); ok {
			var h Heartbeat
			h.Client, _, _ = strings.Cut(strings.TrimPrefix(line, "id="), " ")
			h.Term, rest, _ = strings.Cut(rest, "-")
			rest, _, _ = strings.Cut(rest, " ")
			h.Number, _ = strconv.ParseUint(rest, 10, 64)
			found = append(found, h)
		}
	}
	return found, err
}

// Confirms reports whether a sentinel's entry for a master names addr, with no failover in progress.
func (i *Instance) Confirms(addr fleet.Addr) bool {
	return i.Addr == addr && !i.Has("failover_in_progress")
}

// ReplacesOther reports whether a sentinel's entry shows a failover away from a master other than addr.
func (i *Instance) ReplacesOther(addr fleet.Addr) bool {
	return i.Addr != addr && i.Has("failover_in_progress")
}
