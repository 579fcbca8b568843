package redis

import (
	"context"
	"slices"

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

// Askers returns ApplicationHosts sorted and without duplicates.
func (s *SentinelClient) Askers(ctx context.Context) ([]string, error) {
	hosts, err := s.ApplicationHosts(ctx)
	slices.Sort(hosts)
	return slices.Compact(hosts), err
}
