package daemon

import (
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/coordinator/api"
	"github.com/redfleet/redfleet/coordinator/page"
	"github.com/redfleet/redfleet/coordinator/snapshot"
	"github.com/redfleet/redfleet/internal/escape/terminal"
)

func newServeUI(app *cmdutil.App) *cobra.Command {
	var conn cmdutil.Connection
	cmd := &cobra.Command{
		Use:    "serve-ui",
		Short:  "Serve the web UI on stdin and stdout, for kubectl redfleet",
		Hidden: true,
		Long: `Serves the web UI and the API as HTTP/2 on stdin and stdout, until stdin is closed. It opens no port, so only the
caller can reach it. Every request uses the token in $CONSUL_HTTP_TOKEN_FILE.`,
		Example: `  redfleet serve-ui`,
		Args:    cmdutil.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			name, client, err := conn.Open()
			if err != nil {
				return err
			}
			host, _ := os.Hostname()
			log, err := newLogger(cmd.ErrOrStderr(), "warn", "text", "pod", host)
			if err != nil {
				return err
			}
			ctx, cancel := context.WithCancel(cmd.Context())
			defer cancel()
			snapshots := snapshot.Follow(client, name)
			go snapshots.Run(ctx)
			server := api.New(api.Options{Fleet: name, Coordinator: host, Version: app.Version, Client: client, Snapshots: snapshots,
				Page: page.Handler(), Log: log,
				Commands: app.APICommands(cmdutil.Coordinator{Name: host, KeyFile: os.Getenv("REDFLEET_KEY_FILE"), Consul: client})})
			out := terminal.Raw(cmd.OutOrStdout())
			servePipes(ctx, cmd.InOrStdin(), out, asLocalCaller(server.Handler(), os.Getenv("CONSUL_HTTP_TOKEN_FILE")))
			return nil
		},
	}
	conn.AddFlags(cmd)
	return cmd
}

// asLocalCaller presents each request as a local one with the token in a file, which Kubernetes rotates.
func asLocalCaller(next http.Handler, tokenFile string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		token, _ := os.ReadFile(tokenFile) // without one, the API asks for a token
		r.Header.Set("X-Consul-Token", strings.TrimSpace(string(token)))
		r.RemoteAddr = "127.0.0.1:0"
		next.ServeHTTP(w, r)
	})
}

// servePipes serves the HTTP/2 client at the other end of in and out, until it disconnects or ctx is done.
func servePipes(ctx context.Context, in io.Reader, out io.Writer, h http.Handler) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	near, far := net.Pipe()
	go func() { _, _ = io.Copy(far, in); cancel() }()
	go func() { _, _ = io.Copy(out, far); cancel() }()
	server := &http.Server{Handler: h, Protocols: new(http.Protocols), HTTP2: &http.HTTP2Config{SendPingTimeout: 20 * time.Second}}
	server.Protocols.SetUnencryptedHTTP2(true)
	_ = server.Serve(&singleListener{Conn: near, done: ctx.Done()}) // it ends by closing the listener, and thus near
}

// singleListener returns one connection, and then blocks until done is closed.
type singleListener struct {
	net.Conn
	accepted bool
	done     <-chan struct{}
}

func (l *singleListener) Addr() net.Addr { return l.LocalAddr() }

func (l *singleListener) Accept() (net.Conn, error) {
	if l.accepted {
		<-l.done
		return nil, net.ErrClosed
	}
	l.accepted = true
	return l.Conn, nil
}
