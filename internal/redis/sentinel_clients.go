package redis

import (
	"context"
	"net"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// ApplicationHosts returns the host of each connection to the sentinel, except those of other sentinels and redfleet.
func (s *SentinelClient) ApplicationHosts(ctx context.Context) ([]string, error) {
	return s.applicationHosts(ctx, "")
}

// DefaultUserHosts returns the host of each application's connection that uses the default user.
func (s *Server) DefaultUserHosts(ctx context.Context) ([]string, error) {
	return s.applicationHosts(ctx, "default")
}

// applicationHosts lists the connections of one user, or of all if user is empty.
func (c conn) applicationHosts(ctx context.Context, user string) (hosts []string, err error) {
	reply, err := c.do(ctx, "CLIENT", "LIST")
	for line := range strings.Lines(text(reply)) {
		of := clientFields(line)
		if isInternalClient(of["name"]) || strings.ContainsAny(of["flags"], "SM") || user != "" && of["user"] != user {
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
