package redis

import (
	"context"
	"net"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// ApplicationHosts returns the host of each connection to the sentinel, except those of other sentinels and redfleet.
func (s *SentinelClient) ApplicationHosts(ctx context.Context) (hosts []string, err error) {
	reply, err := s.do(ctx, "CLIENT", "LIST")
	for line := range strings.Lines(text(reply)) {
		of := clientFields(line)
		if isInternalClient(of["name"]) {
			continue
		}
		host, _, err := net.SplitHostPort(of["addr"])
		if err != nil { // Unix socket
			host = "localhost"
		}
		hosts = append(hosts, fleet.Host(host))
	}
	return hosts, err
}

// isInternalClient reports whether a connection's name is that of a sentinel or of redfleet.
func isInternalClient(name string) bool {
	return name == ownClient || strings.HasPrefix(name, "redfleet-") || strings.HasPrefix(name, "sentinel-")
}
