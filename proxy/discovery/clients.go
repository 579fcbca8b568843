package discovery

import (
	"context"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// The client count is published every countInterval if it has changed, and otherwise every countRenewal.
const countInterval, countRenewal = 2 * time.Second, 30 * time.Second

// PublishClients keeps a master informed of the clients that have no server connection of their own, for the group's
// statistics. It runs alongside Run until ctx is done.
func (w *Watcher) PublishClients(ctx context.Context) {
	published, at, withdraw := clientCount{}, time.Time{}, func() {}
	defer func() { withdraw() }()
	for ctxtime.Sleep(ctx, countInterval) == nil {
		c, withdrawPrevious := w.countClients(ctx), withdraw
		if c == published && time.Since(at) < countRenewal {
			continue
		}
		if published, at, withdraw = c, time.Now(), func() {}; c.clients > 0 {
			trying, cancel := context.WithTimeout(ctx, countInterval)
			withdraw, _ = w.network().PublishClients(trying, c.master, c.password, c.clients) // it serves only statistics
			cancel()
		}
		withdrawPrevious()
	}
}

// clientCount is a number of clients, and where and how it is published.
type clientCount struct {
	clients  int
	master   fleet.Addr
	password string
	tls      tlsSettings
}

func (w *Watcher) countClients(ctx context.Context) clientCount {
	password := make(chan string, 1)
	w.post(ctx, func() { password <- w.password })
	status := w.Status()
	if ctx.Err() != nil || status.State != fleet.RouteActive || len(status.Masters) == 0 {
		return clientCount{}
	}
	s := w.relay.Stats()
	return clientCount{s.Clients - s.Links, status.Masters[0], <-password, w.tlsSettings()}
}
