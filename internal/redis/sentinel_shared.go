package redis

import (
	"context"
	"net"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Remove permanently stops monitoring a master. It returns ErrNoMaster for an unknown name.
func (s *SentinelClient) Remove(ctx context.Context, master string) error {
	_, err := s.do(ctx, "SENTINEL", "REMOVE", master)
	return err
}

// noPort is invalid in every engine.
const noPort = -1

// ForgetPeer removes one peer from the sentinel's list for a master. Unlike Reset it keeps the
// other peers and replicas, so failover stays possible (hazard S5).
//
// Sentinel has no such command. ForgetPeer announces the peer at an invalid address, which deletes
// the old entry without creating a new one (sentinel.c, sentinelProcessHelloMessage). A peer that
// still monitors the master returns with its next hello.
func (s *SentinelClient) ForgetPeer(ctx context.Context, master string, peer fleet.Member) error {
	nowhere := fleet.Addr{Host: peer.Addr.Host, Port: noPort}
	if err := s.Hello(ctx, Hello{Addr: nowhere, MyID: peer.ID, MasterName: master, Master: nowhere}); err != nil {
		return err
	}
	_, err := s.do(ctx, "SENTINEL", "FLUSHCONFIG")
	return err
}

// Askers returns the sorted hosts of the sentinel's clients, excluding other sentinels and
// redfleet.
func (s *SentinelClient) Askers(ctx context.Context) ([]string, error) {
	reply, err := s.do(ctx, "CLIENT", "LIST")
	return parsePollers(text(reply)), err
}

// parsePollers parses CLIENT LIST. It recognizes redfleet by the connection's name, or else by the last command: a poll ends with ACL
// GETUSER, and a new connection has at most logged in.
func parsePollers(list string) (hosts []string) {
	for line := range strings.Lines(list) {
		of := map[string]string{}
		for _, field := range strings.Fields(line) {
			key, value, _ := strings.Cut(field, "=")
			of[key] = value
		}
		last, _, _ := strings.Cut(of["cmd"], "|")
		host, _, err := net.SplitHostPort(of["addr"])
		if err != nil { // Unix socket
			host = "localhost"
		}
		if !isInternalClient(of["name"]) && !slices.Contains([]string{"acl", "client", "hello", "auth", "NULL"}, last) {
			hosts = append(hosts, fleet.Host(host))
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}
