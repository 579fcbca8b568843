package daemon

import (
	"context"
	"errors"
	"net"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// peerTimeout is how long a member that is down delays a Job.
const peerTimeout = 20 * time.Second

// awaitPeers waits until each address accepts a connection or turns out not to exist, and returns those that did neither.
// A NetworkPolicy admits a new pod only after a delay, which retrying a Job in another pod would never outlast.
func awaitPeers(ctx context.Context, addresses []string, timeout time.Duration) []string {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		addresses = slices.DeleteFunc(addresses, func(address string) bool {
			conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", address)
			if err == nil {
				_ = conn.Close()
			}
			lookup, failedLookup := errors.AsType[*net.DNSError](err)
			return err == nil || failedLookup && lookup.IsNotFound
		})
		if len(addresses) == 0 || ctxtime.Sleep(ctx, 200*time.Millisecond) != nil {
			return addresses
		}
	}
}
