package api

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/internal/consul"
)

const (
	// Consul is asked each lookEvery whether it still guards the fleet, and each tryEvery while that is not known, or the port is taken.
	lookEvery = time.Minute
	tryEvery  = 2 * time.Second
	// mostConnections leaves the coordinator its own file descriptors.
	mostConnections = 2 * mostStreams
	// endsIn is for a failover that a verb does by itself; the unit gives 60 s.
	endsIn = 50 * time.Second
)

// Serve serves at an address until ctx ends, or at that port of 127.0.0.1 unless Consul keeps strangers from changing the fleet.
func (s *Server) Serve(ctx context.Context, address string) {
	host, port, _ := net.SplitHostPort(address) // the settings' reader has checked it
	where, told := func() (string, bool) { return address, true }, false
	if ip, err := netip.ParseAddr(host); err != nil || !ip.IsLoopback() {
		where = func() (string, bool) {
			loopback := net.JoinHostPort("127.0.0.1", port)
			c, err := s.tokens.holder(ctx, consul.Anonymous)
			switch known := err == nil || !c.askedAt.IsZero(); {
			case !known:
				return loopback, false
			case !acts(c.Holder):
				return address, true
			case !told:
				told = true
				s.o.Log.Infof("the page and the API are at %s and not at %s, since Consul's ACL does not keep strangers from changing the fleet", loopback, address)
			}
			return loopback, true
		}
	}
	serve(ctx, "the page and the API", s.Handler(), where, s.o.Log)
}

// ServeMetrics serves them to anybody, until ctx ends.
func ServeMetrics(ctx context.Context, address string, metrics http.Handler, log logrus.FieldLogger) {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(time.Minute))
		metrics.ServeHTTP(w, r)
	})
	serve(ctx, "the metrics", mux, func() (string, bool) { return address, true }, log)
}

// serve listens wherever it is to. A port that is taken is tried again, and stops no coordinator.
func serve(ctx context.Context, what string, h http.Handler, where func() (address string, sure bool), log logrus.FieldLogger) {
	at, failed, stop := "", "", func() {}
	defer func() { stop() }()
	for ctx.Err() == nil {
		want, sure := where()
		if want != at {
			stop()
			at, stop = "", func() {}
			l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", want)
			switch {
			case err == nil:
				at, failed, stop = want, "", serveOn(ctx, l, h, log)
				log.Infof("serving %s at http://%s/", what, want)
			case err.Error() != failed && ctx.Err() == nil:
				failed = err.Error()
				log.WithError(err).Warnf("%s cannot be served, which is tried again; name another address in coordinator.toml, or \"off\"", what)
			}
		}
		wait := lookEvery
		if !sure || at == "" {
			wait = tryEvery
		}
		select {
		case <-ctx.Done():
		case <-time.After(wait):
		}
	}
}

// serveOn gives what ends it. That interrupts the verbs that run, and waits for them.
func serveOn(ctx context.Context, l net.Listener, h http.Handler, logger logrus.FieldLogger) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var open atomic.Int64
	server := &http.Server{Handler: h, ReadHeaderTimeout: slowest / 2, ReadTimeout: slowest, IdleTimeout: time.Minute, MaxHeaderBytes: 16 << 10,
		BaseContext: func(net.Listener) context.Context { return ctx },
		ErrorLog:    log.New(writer(func(b []byte) { logger.Warn(string(b)) }), "", 0),
		ConnState: func(c net.Conn, state http.ConnState) {
			switch {
			case state == http.StateClosed:
				open.Add(-1)
			case state == http.StateNew && open.Add(1) > mostConnections:
				_ = c.Close()
			}
		}}
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			logger.WithError(fmt.Errorf("serving at %s: %w", l.Addr(), err)).Error("nothing is served there any more")
		}
	}()
	return func() {
		cancel()
		ending, end := context.WithTimeout(context.WithoutCancel(ctx), endsIn)
		defer end()
		_ = server.Shutdown(ending)
		_ = server.Close()
		<-done
	}
}
