package preflight

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"
)

// greetingPrefix starts the line that a listening preflight sends to clients: "redfleet-preflight
// FLEET NODE".
const greetingPrefix = "redfleet-preflight"

// listeners holds this node's free ports for the duration of Input.Listen.
type listeners struct {
	ports map[netip.AddrPort]net.Listener
	wait  sync.WaitGroup
}

// has is safe on nil.
func (l *listeners) has(at netip.AddrPort) bool { return l != nil && l.ports[at] != nil }

// RunListening is like Run, but also answers with the node's name on its free ports until
// Input.Listen elapses, so that a concurrent preflight on another node can test the path end to end
// (hazard R3). Nothing else can bind those ports meanwhile.
func RunListening(ctx context.Context, in *Input, ignore []string) (Document, error) {
	l, err := listen(ctx, in)
	if err != nil {
		return Document{}, err
	}
	defer l.close()
	in.listeners = l
	over := time.NewTimer(in.Listen)
	defer over.Stop()
	d := Run(ctx, in, ignore)
	select {
	case <-ctx.Done():
		return d, ctx.Err()
	case <-over.C:
		return d, nil
	}
}

func listen(ctx context.Context, in *Input) (*listeners, error) {
	l := &listeners{ports: map[netip.AddrPort]net.Listener{}}
	greeting := fmt.Sprintf("%s %s %s\n", greetingPrefix, in.greetingFleet(), in.Config.Node)
	for _, i := range in.Plan.Instances {
		for _, port := range i.Ports {
			for _, host := range in.Config.Bind {
				addr, err := netip.ParseAddr(host)
				if err != nil {
					continue // reported by the ports check
				}
				at := netip.AddrPortFrom(addr, uint16(port))
				ln, err := (&net.ListenConfig{}).Listen(ctx, "tcp", at.String())
				if errors.Is(err, syscall.EADDRINUSE) || errors.Is(err, syscall.EADDRNOTAVAIL) {
					continue // reported by the ports check
				}
				if err != nil {
					l.close()
					return nil, fmt.Errorf("listening for other nodes' preflights: %w", err)
				}
				l.ports[at] = ln
				l.wait.Go(func() { serveGreeting(ln, greeting) })
			}
		}
	}
	return l, nil
}

// serveGreeting sends greeting to each client in turn until ln is closed.
func serveGreeting(ln net.Listener, greeting string) {
	for {
		c, err := ln.Accept()
		if err != nil {
			return
		}
		_ = c.SetWriteDeadline(time.Now().Add(time.Second))
		_, _ = c.Write([]byte(greeting)) // the client may have disconnected
		_ = c.Close()
	}
}

func (l *listeners) close() {
	for _, ln := range l.ports {
		_ = ln.Close()
	}
	l.wait.Wait()
}

// greetingFleet returns the fleet name for a greeting, or "-" before joining.
func (in *Input) greetingFleet() string { return cmp.Or(in.Config.Fleet, "-") }
