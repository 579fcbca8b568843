package redis

import (
	"context"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// ClientHostnames returns the host names to which a cluster directs its clients, by node ID. It returns none if the
// cluster directs them to addresses. If CLUSTER SLOTS is not allowed, it assumes that names are announced to be used.
func (s *Server) ClientHostnames(ctx context.Context) (map[string]string, error) {
	replies, err := s.pipeline(ctx, command("CLUSTER", "NODES"), command("CLUSTER", "SLOTS"))
	if err != nil {
		return nil, err
	}
	names := map[string]string{}
	for line := range strings.Lines(text(replies[0].Val())) {
		id, rest, _ := strings.Cut(line, " ")
		address, _, _ := strings.Cut(rest, " ")
		if parts := strings.Split(address, ","); len(parts) > 1 && parts[1] != "" { // IP:PORT@BUS,NAME,KEY=VALUE…
			names[id] = fleet.Host(parts[1])
		}
	}
	if replies[1].Err() != nil {
		return names, nil
	}
	for _, slots := range items(replies[1].Val()) {
		for _, node := range items(slots) { // two numbers, then [endpoint, port, ID, …] for each server
			if f := items(node); len(f) > 2 && text(f[0]) != "" && fleet.Host(text(f[0])) == names[text(f[2])] {
				return names, nil
			}
		}
	}
	return nil, nil
}
