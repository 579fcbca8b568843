package main

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redfleet/redfleet/internal/fleet"
)

// zoneDelay is the round-trip time that is added between zones. Each server has its own zone.
type zoneDelay struct {
	roundTrip time.Duration
	// remoteProxy puts the proxy in another zone than the master. Otherwise only replication is delayed.
	remoteProxy bool
}

func (z zoneDelay) String() string {
	return fmt.Sprintf("delay=%s remote_proxy=%t", z.roundTrip, z.remoteProxy)
}

// parseZoneDelays returns each delay of a comma-separated list, with the proxy in the master's zone and in another.
func parseZoneDelays(list string) ([]zoneDelay, error) {
	var delays []zoneDelay
	for word := range strings.SplitSeq(list, ",") {
		d, err := time.ParseDuration(word)
		if err != nil || d < 0 || d > 50*time.Millisecond {
			return nil, fmt.Errorf("--delays %s: each delay must be a duration from 0 to 50ms", list)
		}
		if delays = append(delays, zoneDelay{d, false}); d > 0 {
			delays = append(delays, zoneDelay{d, true})
		}
	}
	return delays, nil
}

// zoneRelay forwards the connections to a lab's instances, and delays them. It needs neither root nor netem.
type zoneRelay struct {
	delay atomic.Pointer[zoneDelay]
}

// interpose recreates the lab's group as if its nodes were behind NAT: the instances listen on other addresses, and the
// relay takes those that they announce. The relay runs until ctx ends.
func (r *zoneRelay) interpose(ctx context.Context, l *lab) error {
	for _, verb := range []string{"remove", "purge"} { // existing instances keep their addresses
		if _, err := l.run(ctx, "group", verb, masterName, "--yes", "--wait"); err != nil {
			return err
		}
	}
	if _, err := l.run(ctx, "lab", "down", "--keep-data"); err != nil {
		return err
	}
	inside := func(node int) string { return l.m.host(100 + node) }
	for node := 1; node <= l.nodes; node++ {
		path := filepath.Join(l.dir, nodeName(node), "agent.toml")
		settings, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if err := os.WriteFile(path, fmt.Appendf(nil, "bind = [%q]\n%s", inside(node), settings), 0o600); err != nil {
			return err
		}
		if err := l.start(ctx, node); err != nil {
			return err
		}
	}
	spec, err := l.specWith(fleet.Fast) // the default level would need the proxies, which are still starting
	if err != nil {
		return err
	}
	if _, err := l.run(ctx, "apply", spec, "--yes"); err != nil {
		return err
	}
	var listening errgroup.Group
	for node := 1; node <= l.nodes; node++ {
		for _, port := range []int{fleet.DefaultPort, fleet.DefaultSentinelPort} {
			listening.Go(func() error {
				return r.listen(ctx, fleet.Addr{Host: l.m.host(node), Port: port}, fleet.Addr{Host: inside(node), Port: port})
			})
		}
	}
	if err := listening.Wait(); err != nil {
		return err
	}
	_, err = l.run(ctx, "verify", "--wait")
	return err
}

// listen first waits for the instance, because an agent does not start one whose announced port is in use.
func (r *zoneRelay) listen(ctx context.Context, outside, inside fleet.Addr) error {
	err := poll(ctx, 50*time.Millisecond, "an instance listens on "+inside.String(), func() error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", inside.String())
		if err != nil {
			return err
		}
		return conn.Close()
	})
	if err != nil {
		return err
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", outside.String())
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go r.serve(ctx, client, inside)
		}
	}()
	return nil
}

func (r *zoneRelay) serve(ctx context.Context, client net.Conn, inside fleet.Addr) {
	server, err := new(net.Dialer).DialContext(ctx, "tcp", inside.String())
	if err != nil {
		_ = client.Close()
		return
	}
	var replication atomic.Bool
	go r.forward(client, server, &replication)
	r.forward(server, client, &replication)
}

// forward delivers each chunk half a round trip after it arrived. Chunks travel concurrently, as on a real link.
func (r *zoneRelay) forward(from, to net.Conn, replication *atomic.Bool) {
	type chunk struct {
		data []byte
		due  time.Time
	}
	inFlight := make(chan chunk, 1024)
	defer close(inFlight)
	go func() {
		defer func() { _ = to.Close() }()
		for c := range inFlight {
			sleepUntil(c.due)
			_, _ = to.Write(c.data) // after an error, the opposite direction closes the other connection
		}
	}()
	buffer := make([]byte, 64<<10)
	for n, err := from.Read(buffer); err == nil; n, err = from.Read(buffer) {
		c := chunk{slices.Clone(buffer[:n]), time.Now()}
		if bytes.HasPrefix(c.data, []byte("*3\r\n$5\r\nPSYNC\r\n")) {
			replication.Store(true)
		}
		if delay := r.delay.Load(); delay != nil && (delay.remoteProxy || replication.Load()) {
			c.due = c.due.Add(delay.roundTrip / 2)
		}
		inFlight <- c
	}
}

// sleepUntil uses nanosleep, because Go's timers can be a millisecond late.
func sleepUntil(due time.Time) {
	for left := time.Until(due); left > 0; left = time.Until(due) {
		span := syscall.NsecToTimespec(left.Nanoseconds())
		_ = syscall.Nanosleep(&span, nil) // a signal ends it early
	}
}
