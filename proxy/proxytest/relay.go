package proxytest

import (
	"cmp"
	"context"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
	"github.com/redfleet/redfleet/proxy/poll"
	"github.com/redfleet/redfleet/proxy/relay"
)

// Relay is a running relay with its write and read addresses.
type Relay struct {
	*relay.Relay
	Writes, Reads string
}

// DiscardLog returns a logger that discards its output.
func DiscardLog() logrus.FieldLogger {
	log := logrus.New()
	log.SetOutput(io.Discard)
	return log
}

// Run runs a relay until the test ends. All options except Watcher have defaults.
func Run(t testing.TB, o relay.Options) Relay {
	t.Helper()
	poller, err := poll.NewEpoll()
	errtest.Must(t, err)
	l := &o.Limits
	l.Clients, l.ClientBuffer, l.GroupBuffer, l.Wait = cmp.Or(l.Clients, 1000), cmp.Or(l.ClientBuffer, 64<<20), cmp.Or(l.GroupBuffer, 1<<30), cmp.Or(l.Wait, 15*time.Second)
	o.Timeout = cmp.Or(o.Timeout, waittest.Limit)
	o.Name, o.Poller, o.Clients, o.Log = cmp.Or(o.Name, "p1"), poller, new(atomic.Int64), DiscardLog()
	if o.Dial == nil {
		o.Dial = new(net.Dialer).DialContext
	}
	r := Relay{Relay: relay.New(o)}
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	t.Cleanup(func() { stop(); running.Wait() })
	running.Go(func() { r.Run(ctx) })
	for _, address := range []*string{&r.Writes, &r.Reads} {
		listener, err := new(net.ListenConfig).Listen(ctx, "tcp", Host+":0")
		errtest.Must(t, err)
		*address = listener.Addr().String()
		context.AfterFunc(ctx, func() { _ = listener.Close() })
		running.Go(func() {
			for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
				r.Accept(conn, address == &r.Reads)
			}
		})
	}
	return r
}
