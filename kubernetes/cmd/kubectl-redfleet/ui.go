package main

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"os"
	"strings"
	"time"
)

const uiCommand = "ui"

// serveUI serves the web UI on a local port until ctx is done. Requests travel through kubectl exec, because a port in
// the pod would also be open to its sidecars and to anyone who may forward ports.
func (i invocation) serveUI(ctx context.Context, s streams) error {
	// HTTP/2 lets all requests share one exec. Its pings keep that open, and detect a lost node.
	transport := &http.Transport{Protocols: new(http.Protocols), HTTP2: &http.HTTP2Config{SendPingTimeout: 20 * time.Second},
		MaxConnsPerHost: 1, DialContext: func(context.Context, string, string) (net.Conn, error) { return i.dialUI(ctx, s.errOut) }}
	transport.Protocols.SetUnencryptedHTTP2(true)
	// A credential plugin may prompt now, but not later.
	if _, err := i.findPod(ctx, s); err != nil {
		return err
	}
	probe, _ := http.NewRequestWithContext(ctx, http.MethodHead, "http://localhost/", nil) // the URL is valid
	response, err := transport.RoundTrip(probe)
	if err != nil {
		return fmt.Errorf("cannot start the web UI in a member: %w; if it has no command serve-ui, its pod predates this release", err)
	}
	_ = response.Body.Close()
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", fmt.Sprint("127.0.0.1:", i.port))
	if err != nil {
		return err
	}
	secret := rand.Text()
	server := &http.Server{ReadHeaderTimeout: 10 * time.Second, Handler: requirePrefix(secret, &httputil.ReverseProxy{
		Transport: transport, FlushInterval: -1, ErrorLog: log.New(io.Discard, "", 0), // the UI shows a lost connection
		Rewrite: func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", "localhost" },
	})}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	fmt.Fprintf(s.errOut, "Serving the web UI of %s. Keep this URL private. Press Ctrl-C to stop.\n", i.group)
	fmt.Fprintf(s.out, "http://%s/%s/\n", listener.Addr(), secret)
	if err := server.Serve(listener); ctx.Err() == nil {
		return err
	}
	return nil
}

// requirePrefix passes on only the requests under /secret/, since other users of this computer can reach the port.
func requirePrefix(secret string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		first, _, found := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
		if !found || subtle.ConstantTimeCompare([]byte(first), []byte(secret)) == 0 {
			http.Error(w, "open the complete URL that kubectl redfleet printed", http.StatusForbidden)
			return
		}
		http.StripPrefix("/"+secret, next).ServeHTTP(w, r)
	})
}

// dialUI starts the web UI in a member. The connection ends with that pod, and the next one goes to another member.
func (i invocation) dialUI(ctx context.Context, errOut io.Writer) (net.Conn, error) {
	pod, err := i.findPod(ctx, streams{errOut: errOut})
	if err != nil {
		return nil, err
	}
	in, requests, err := os.Pipe() // exec.Cmd would wait for any other reader after kubectl has exited
	if err != nil {
		return nil, err
	}
	near, far := net.Pipe()
	running, stop := context.WithCancel(ctx)
	go func() { _, _ = io.Copy(requests, far); _ = requests.Close(); stop() }()
	go func() {
		_ = i.exec(running, streams{in: in, out: far, errOut: errOut}, pod, binary, "serve-ui") // kubectl prints the reason
		_, _ = far.Close(), in.Close()
	}()
	return near, nil
}
