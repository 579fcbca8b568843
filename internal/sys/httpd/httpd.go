// Package httpd runs a coordinator's HTTP servers so that neither a busy port nor a slow client
// blocks its work.
package httpd

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

const (
	// RequestTimeout is how long a client may take to send its request.
	RequestTimeout = 10 * time.Second

	pollInterval  = time.Minute
	retryInterval = 2 * time.Second
	// maxConnections leaves file descriptors for the coordinator's other work.
	maxConnections = 4000
	// shutdownTimeout lets a command finish a failover that it runs in-process. The unit's stop timeout is
	// 60 s.
	shutdownTimeout = 50 * time.Second
)

// Serve serves h until ctx is done, retrying if the port is in use. If secure is not nil, it
// accepts only TLS. It polls where for the listen address, more often while sure is false.
func Serve(ctx context.Context, what string, h http.Handler, secure *tls.Config, where func() (address string, sure bool), log logrus.FieldLogger) {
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
				scheme := "http"
				if secure != nil {
					scheme, l = "https", tls.NewListener(l, secure)
				}
				at, failed, stop = want, "", serveOn(ctx, l, h, log)
				log.Infof("serving %s at %s://%s/", what, scheme, want)
			case err.Error() != failed && ctx.Err() == nil:
				failed = err.Error()
				log.WithError(err).Warnf("cannot serve %s, retrying; set another address or \"off\" in coordinator.toml", what)
			}
		}
		wait := pollInterval
		if !sure || at == "" {
			wait = retryInterval
		}
		_ = ctxtime.Sleep(ctx, wait) // the loop ends with the context
	}
}

// serveOn serves h on l. The returned function cancels open requests and waits for them.
func serveOn(ctx context.Context, l net.Listener, h http.Handler, logger logrus.FieldLogger) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var open atomic.Int64
	server := &http.Server{Handler: h, ReadHeaderTimeout: RequestTimeout / 2, ReadTimeout: RequestTimeout, IdleTimeout: time.Minute, MaxHeaderBytes: 16 << 10,
		BaseContext: func(net.Listener) context.Context { return ctx },
		ErrorLog:    log.New(warningWriter{logger}, "", 0),
		ConnState: func(c net.Conn, state http.ConnState) {
			switch {
			case state == http.StateClosed:
				open.Add(-1)
			case state == http.StateNew && open.Add(1) > maxConnections:
				_ = c.Close()
			}
		}}
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			logger.WithError(fmt.Errorf("serving at %s: %w", l.Addr(), err)).Error("the HTTP server has stopped")
		}
	}()
	return func() {
		cancel()
		ending, end := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
		defer end()
		_ = server.Shutdown(ending)
		_ = server.Close()
		<-done
	}
}

// warningWriter logs net/http errors as warnings.
type warningWriter struct{ logrus.FieldLogger }

func (w warningWriter) Write(b []byte) (int, error) {
	w.Warn(string(b))
	return len(b), nil
}
