// Package redis provides typed clients for Redis and Valkey servers and sentinels, built on
// go-redis.
//
// The clients are designed for long-running polling: at most two connections, one round trip per
// observation, no retries and no background goroutines. Failures map to a few errors for errors.Is.
// Passwords are compared inside the package rather than returned.
//
// This area owns all contact with a running or installed engine. It may import internal/ha and the layers below it.
package redis

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	goredis "github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/dialerr"
)

// DefaultTimeout is how long one connection attempt, read or write may take; a
// context with an earlier deadline shortens it.
const DefaultTimeout = time.Second

// poolSize lets an observation run alongside a slow call.
const poolSize = 2

// bufferSize fits the replies in use, and saves memory over go-redis's 32 KiB per connection.
const bufferSize = 8 << 10

// Dialer connects to an instance; *net.Dialer is one.
type Dialer interface {
	DialContext(ctx context.Context, network, addr string) (net.Conn, error)
}

// Network describes how to connect to instances. The zero value uses plain TCP.
type Network struct {
	// Dialer optionally overrides dialing, for TLS or the simulation.
	Dialer Dialer
	// User is the ACL user, or empty for default.
	User string
	// As is set by For.
	As fleet.Purpose
	// Admin, if set, replaces the default user on servers.
	Admin fleet.Purpose
	// Timeout optionally replaces DefaultTimeout.
	Timeout time.Duration
	// name is the client name of the connections, if any.
	name string
}

func (n Network) timeout() time.Duration { return cmp.Or(n.Timeout, DefaultTimeout) }

// conn is what Server and SentinelClient share.
type conn struct {
	client *goredis.Client
	addr   fleet.Addr
	// digest is the password's hash, for comparisons.
	digest digest
	// masterUser and masterAuth are the expected replication credentials.
	masterUser string
	masterAuth digest
	// proxies is the password hash of fleet.ForProxy, or zero without that user. asProxy means the
	// client logs in as it.
	proxies digest
	asProxy bool
	peers   *peerDialer
}

// peerDialer connects to other servers of the group with the same login. The closure keeps the password from being
// printed with the client.
type peerDialer struct{ server func(fleet.Addr) *Server }

func (n Network) dial(addr fleet.Addr, password string, timeout time.Duration) conn {
	masterUser, masterAuth := "", password
	var proxies digest
	if n.As != "" {
		masterUser, masterAuth = fleet.ForReplication.Login(password)
		_, theirs := fleet.ForProxy.Login(password)
		proxies = digestOf(theirs)
	}
	user, shown := n.Login(password)
	c := conn{
		addr: addr, digest: digestOf(password), masterUser: masterUser, masterAuth: digestOf(masterAuth), proxies: proxies, asProxy: user == string(fleet.ForProxy),
		peers: &peerDialer{func(peer fleet.Addr) *Server { return n.Server(peer, password) }},
		client: goredis.NewClient(&goredis.Options{
			Addr:                  addr.String(),
			Username:              user,
			Password:              shown,
			ClientName:            n.name,
			Protocol:              2,
			DisableIdentity:       true,
			MaxRetries:            -1,
			Dialer:                n.dialOnce,
			DialerRetries:         1,
			DialTimeout:           timeout,
			ReadTimeout:           timeout,
			WriteTimeout:          timeout,
			PoolTimeout:           timeout,
			ContextTimeoutEnabled: true,
			PoolSize:              poolSize,
			PipelinePoolSize:      -1,
			ReadBufferSize:        bufferSize,
			WriteBufferSize:       bufferSize,
			MaintNotificationsConfig: &maintnotifications.Config{
				Mode: maintnotifications.ModeDisabled,
			},
		}),
	}
	c.client.AddHook(rejectionHook{})
	if n.name == "" {
		c.client.AddHook(nameInHello{})
	}
	return c
}

// dialOnce defers any error to the connection's first use.
func (n Network) dialOnce(ctx context.Context, network, addr string) (net.Conn, error) {
	return dialerr.Defer(n.dialer().DialContext(ctx, network, addr))
}

// Addr returns the instance's address.
func (c conn) Addr() fleet.Addr { return c.addr }

// Close closes the connections.
func (c conn) Close() error { return c.client.Close() }

// Ping sends PING on an authenticated connection. Like Sentinel, it accepts the reply of a replica that refuses reads.
func (c conn) Ping(ctx context.Context) error {
	if _, err := c.do(ctx, "PING"); !errors.Is(err, ErrLinkDown) {
		return err
	}
	return nil
}

// OtherClients returns the names of all other client connections, with "" for unnamed ones. It
// omits replication links, and also works on sentinels.
func (c conn) OtherClients(ctx context.Context) ([]string, error) {
	replies, err := c.pipeline(ctx, command("CLIENT", "ID"), command("CLIENT", "LIST"))
	if err != nil {
		return nil, err
	}
	id, err := replies[0].Int64()
	if err != nil {
		return nil, c.wrapError("CLIENT ID", err)
	}
	list, err := replies[1].Text()
	if err != nil {
		return nil, c.wrapError("CLIENT LIST", err)
	}
	return otherClients(list, id), nil
}

// otherClients parses CLIENT LIST. Flag S marks a replica, and M a master.
func otherClients(list string, own int64) []string {
	var names []string
	for line := range strings.Lines(list) {
		of := clientFields(line)
		if of["id"] != "" && of["id"] != strconv.FormatInt(own, 10) && !strings.ContainsAny(of["flags"], "SM") {
			names = append(names, of["name"])
		}
	}
	return names
}

// clientFields parses one line of CLIENT LIST.
func clientFields(line string) map[string]string {
	fields := map[string]string{}
	for _, field := range strings.Fields(line) {
		key, value, _ := strings.Cut(field, "=")
		fields[key] = value
	}
	return fields
}

// do sends a command. Errors omit the arguments, which may be secret.
func (c conn) do(ctx context.Context, args ...any) (any, error) {
	reply, err := c.client.Do(ctx, args...).Result()
	if err != nil {
		return nil, c.wrapError(fmt.Sprint(args[0]), err)
	}
	return reply, nil
}

// pipeline sends commands in one round trip. It returns only connection and login errors; each
// command carries its own.
func (c conn) pipeline(ctx context.Context, commands ...[]any) ([]*goredis.Cmd, error) {
	pipe := c.client.Pipeline()
	replies := make([]*goredis.Cmd, len(commands))
	for i, args := range commands {
		replies[i] = pipe.Do(ctx, args...)
	}
	_, err := pipe.Exec(ctx)
	if err != nil && !(isReply(err) && anyFailed(replies)) {
		return nil, c.wrapError(fmt.Sprint(commands[0][0]), err)
	}
	return replies, nil
}

// anyFailed distinguishes an error reply from a rejected password, after which go-redis sets no
// error on any command.
func anyFailed(replies []*goredis.Cmd) bool {
	return slices.ContainsFunc(replies, func(r *goredis.Cmd) bool { return r.Err() != nil })
}

func command(args ...any) []any { return args }

// Probe logs in on a new connection and sends PING, as a peer with this password would. It fails
// with ErrAuth, ErrLoading or ErrUnreachable.
func Probe(ctx context.Context, addr fleet.Addr, password string) error {
	return Network{}.Probe(ctx, addr, password)
}

// Probe is like the function Probe but uses n.
func (n Network) Probe(ctx context.Context, addr fleet.Addr, password string) error {
	c := n.dial(addr, password, n.timeout())
	defer func() { _ = c.Close() }()
	return c.Ping(ctx)
}

// digest is the SHA-256 of a password, as ACL GETUSER shows it too.
type digest [sha256.Size]byte

func digestOf(password string) digest { return sha256.Sum256([]byte(password)) }
