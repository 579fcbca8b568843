package redis

import (
	"context"
	"net"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Remove has the sentinel watch a master no more; it keeps that in its file. ErrNoMaster when it watches none of
// that name.
func (s *SentinelClient) Remove(ctx context.Context, master string) error {
	_, err := s.do(ctx, "SENTINEL", "REMOVE", master)
	return err
}

// noPort is no port to any engine.
const noPort = -1

// ForgetPeer takes one peer out of the sentinel's list for one master. Unlike Reset it leaves the other peers and
// the replicas, so that the sentinel can fail over at each moment (hazard S5).
//
// There is no command for that. A sentinel that hears of a peer at a new address drops its entry, and makes none for an
// address that cannot be one (sentinel.c, sentinelProcessHelloMessage). A peer that still watches the master is
// back with its next hello.
func (s *SentinelClient) ForgetPeer(ctx context.Context, master string, peer fleet.Member) error {
	nowhere := fleet.Addr{Host: peer.Addr.Host, Port: noPort}
	if err := s.Hello(ctx, Hello{Addr: nowhere, MyID: peer.ID, MasterName: master, Master: nowhere}); err != nil {
		return err
	}
	_, err := s.do(ctx, "SENTINEL", "FLUSHCONFIG")
	return err
}

// Askers are the hosts from which clients are connected to the sentinel now, in order. Other sentinels are left out,
// and redfleet's own looks.
func (s *SentinelClient) Askers(ctx context.Context) ([]string, error) {
	reply, err := s.do(ctx, "CLIENT", "LIST")
	return askers(text(reply)), err
}

// askers reads lines as "id=3 addr=… name=… cmd=subscribe …". A look of redfleet ends with ACL GETUSER; one that has
// not begun has sent nothing, or has only logged in.
func askers(list string) (hosts []string) {
	for line := range strings.Lines(list) {
		of := map[string]string{}
		for _, field := range strings.Fields(line) {
			key, value, _ := strings.Cut(field, "=")
			of[key] = value
		}
		last, _, _ := strings.Cut(of["cmd"], "|")
		host, _, err := net.SplitHostPort(of["addr"])
		if err != nil { // over a socket
			host = "localhost"
		}
		if !strings.HasPrefix(of["name"], "sentinel-") && of["name"] != earName && !slices.Contains([]string{"acl", "client", "hello", "auth", "NULL"}, last) {
			hosts = append(hosts, fleet.Host(host))
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}
