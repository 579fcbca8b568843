package snapshot

import (
	"context"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

const (
	// announceTTL is the TTL of a coordinator's session. One that crashes stays listed for up to twice as long.
	announceTTL = time.Minute
	// withdrawTimeout limits how long an unreachable Consul delays a coordinator's exit.
	withdrawTimeout = time.Second

	labelAnnounce effect.Label = "coordinator: hold the lock that lists it"
)

// announcements returns the prefix of the coordinators' locks. No receiver's name contains a dot.
func announcements(k fleet.Keys) string { return k.Receivers() + ".coordinators/" }

// Announce lists a coordinator in Snapshot.Coordinators until ctx is done. It writes only when it starts and stops; in
// between, it renews a session.
func Announce(ctx context.Context, client *consul.Client, fleetName, name string) {
	key := announcements(fleet.KeysOf(fleetName)) + name
	lease := client.Lease(key, "", announceTTL, 0)
	_ = effect.New(nil).Do(ctx, labelAnnounce, func(ctx context.Context) error { // it fails only once ctx is done
		return lease.Run(ctx, func(holding context.Context, held *consul.Held) error {
			if <-holding.Done(); ctx.Err() != nil { // otherwise every name that a pod ever had would remain
				limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), withdrawTimeout)
				defer cancel()
				_, _ = held.Txn(limited, consul.Delete(key)) // an unlocked key is not listed either
			}
			return nil
		})
	})
}

// announced returns the names of the coordinators that hold their lock.
func announced(k fleet.Keys, entries []consul.Entry) (names []string) {
	for _, e := range entries {
		if name, found := strings.CutPrefix(e.Key, announcements(k)); found && e.Session != "" {
			names = append(names, name)
		}
	}
	return names
}
