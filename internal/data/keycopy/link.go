package keycopy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	goredis "github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/redfleet/redfleet/internal/sys/dialerr"
)

const (
	// workers is the number of batches processed concurrently.
	workers = 4
	// pipelineTimeout is the timeout of one pipeline, which may carry a 512 MB value.
	pipelineTimeout = time.Minute
	dialTimeout     = 5 * time.Second
)

// link holds the connections to one server. Each database has its own, because a failed SELECT
// would send the rest of a pipeline to the wrong database.
type link struct {
	server Server
	// downAfter is set by Side.SetDownAfter.
	downAfter time.Duration
	// noTouch keeps reads from counting as a use of the key, on engines that support it.
	noTouch bool
	// maxReply, unless 0, limits the strings in the replies to one request. Those that do not fit are read as null.
	maxReply int64
	// open ends when the link is closed.
	open context.Context
	end  context.CancelFunc

	mu      sync.Mutex
	clients map[int]*goredis.Client
	idle    map[int][]*bulkConn
}

type command []any

func newLink(s Server) *link {
	l := &link{server: s, clients: map[int]*goredis.Client{}, idle: map[int][]*bulkConn{}}
	l.open, l.end = context.WithCancel(context.Background())
	return l
}

func (l *link) client(db int) *goredis.Client {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.clients[db] == nil {
		l.clients[db] = goredis.NewClient(&goredis.Options{
			Addr: l.server.Addr, Username: l.server.User, Password: l.server.Password, DB: db, Dialer: l.dial,
			Protocol: 2, DisableIdentity: true, MaxRetries: -1, DialerRetries: 1, PoolSize: 4 * workers, PipelinePoolSize: -1,
			ReadTimeout: pipelineTimeout, WriteTimeout: pipelineTimeout, PoolTimeout: pipelineTimeout, ContextTimeoutEnabled: true,
			ConnMaxIdleTime:          recheckAfter, // with TLS, the pool does not notice that the server has closed a connection
			MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
			OnConnect: func(ctx context.Context, c *goredis.Conn) error {
				_ = c.ReadOnly(ctx) // needed for cluster replicas; fails outside a cluster
				if l.noTouch {
					_ = c.Do(ctx, "CLIENT", "NO-TOUCH", "ON")
				}
				return nil
			},
		})
		if l.open.Err() != nil {
			_ = l.clients[db].Close()
		}
	}
	return l.clients[db]
}

// dial defers any error to the connection's first use.
func (l *link) dial(ctx context.Context, _, addr string) (c net.Conn, err error) {
	plain := &net.Dialer{Timeout: dialTimeout}
	switch {
	case strings.HasPrefix(addr, "/"):
		c, err = plain.DialContext(ctx, "unix", addr)
	case l.server.Dialer != nil:
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		c, err = l.server.Dialer.DialContext(ctx, "tcp", addr)
	default:
		c, err = plain.DialContext(ctx, "tcp", addr)
	}
	return dialerr.Defer(c, err)
}

func (l *link) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.end()
	for _, c := range l.clients {
		_ = c.Close()
	}
	for _, idle := range l.idle {
		for _, c := range idle {
			_ = c.Close()
		}
	}
}

// pipeline sends commands in one round trip. It returns only connection errors; error replies stay
// in their commands.
func (l *link) pipeline(ctx context.Context, db int, commands ...command) ([]*goredis.Cmd, error) {
	if len(commands) == 0 {
		return nil, nil
	}
	pipe := l.client(db).Pipeline()
	replies := make([]*goredis.Cmd, len(commands))
	for i, c := range commands {
		replies[i] = pipe.Do(ctx, c...)
	}
	_, err := pipe.Exec(ctx)
	// A rejected login is an error reply too, but is not set on any command.
	answered := err == nil
	for _, r := range replies {
		if r.Err() != nil && !isReply(r.Err()) {
			return nil, l.wrapError(ctx, commands[0][0], r.Err())
		}
		answered = answered || r.Err() != nil
	}
	if !answered || err != nil && !isReply(err) {
		return nil, l.wrapError(ctx, commands[0][0], err)
	}
	return replies, nil
}

// do sends one command and returns its reply.
func (l *link) do(ctx context.Context, c ...any) (any, error) {
	reply, err := l.client(0).Do(ctx, c...).Result()
	if err != nil && !errors.Is(err, goredis.Nil) {
		return nil, l.wrapError(ctx, c[0], err)
	}
	return reply, nil
}

func (l *link) info(ctx context.Context) (info, error) {
	reply, err := l.do(ctx, "INFO")
	text, _ := reply.(string)
	return parseInfo(text), err
}

func isReply(err error) bool {
	var reply goredis.Error
	return errors.As(err, &reply)
}

// isUnknownCommand reports whether err is an unknown-command reply.
func isUnknownCommand(err error) bool {
	return err != nil && strings.Contains(err.Error(), "ERR unknown command")
}

// wrapError adds the command and server to err, and wraps connection and topology errors in ErrChanged.
func (l *link) wrapError(ctx context.Context, what any, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	code, _, _ := strings.Cut(err.Error(), " ")
	switch code {
	case "READONLY", "MOVED", "ASK", "TRYAGAIN", "CLUSTERDOWN", "MASTERDOWN", "LOADING", "NOREPLICAS", "UNBLOCKED":
	default:
		if isReply(err) {
			return fmt.Errorf("%v on %s: %w", what, l.server, err)
		}
	}
	return fmt.Errorf("%w: %v on %s: %w", ErrChanged, what, l.server, err)
}

// hasCode reports whether err is an error reply that begins with one of the codes.
func hasCode(err error, codes ...string) bool {
	var reply goredis.Error
	return errors.As(err, &reply) &&
		slices.ContainsFunc(codes, func(code string) bool { return strings.HasPrefix(reply.Error()+" ", code+" ") })
}

func list(reply any) []any {
	items, _ := reply.([]any)
	return items
}

func replyText(reply any) string {
	s, _ := reply.(string)
	return s
}

// fields converts a reply of name-value pairs to a map.
func fields(reply any) map[string]any {
	all := map[string]any{}
	for items := list(reply); len(items) >= 2; items = items[2:] {
		all[replyText(items[0])] = items[1]
	}
	return all
}
