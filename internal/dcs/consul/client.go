// Package consul is redfleet's Consul client: KV records, transactions, watches, sessions, the
// coordinator's lease and services.
//
// It wraps github.com/hashicorp/consul/api, adding a context on every call, actionable errors,
// index handling in watches (hazard K4), and a lease that fences itself on the monotonic clock
// (promise fenced-leader). The suite in consultest tests it against both Consul and
// internal/dcs/devconsul.
package consul

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"runtime"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/redfleet/redfleet/internal/sys/textfile"
)

const (
	// defaultTimeout bounds one ordinary request.
	defaultTimeout = 5 * time.Second
	// maxWait is the longest wait that Consul grants to a blocking query.
	maxWait = 10 * time.Minute
)

// Options configures a Client. Empty fields fall back to Consul's environment variables
// (CONSUL_HTTP_ADDR, CONSUL_HTTP_TOKEN, CONSUL_HTTP_TOKEN_FILE, CONSUL_CACERT and so on), then to
// its defaults.
type Options struct {
	// Address is host:port, or a URL with http, https or unix as its scheme.
	Address string
	// Token is an ACL token. TokenFile takes precedence, and is read again for each request.
	Token     string
	TokenFile string
	// Auth is user:password for HTTP basic authentication at a reverse proxy. AuthFile takes
	// precedence.
	Auth     string
	AuthFile string
	TLS
	// Timeout bounds one ordinary request; 0 means 5 s.
	Timeout time.Duration
	// Wait limits a watch's blocking queries. The default and maximum is 10 minutes.
	Wait time.Duration
	// AnyServer lets watches use stale reads, to spread their load over the Consul servers. Changes
	// may arrive slightly later, but never go backwards.
	AnyServer bool
	// OnError, if set, is called for each failed request of a watch or lease, and with nil on
	// recovery. It is called concurrently and must not block.
	OnError func(what string, err error)
	// OnBack, if set, is called like OnError when a watch's index decreases. Consul was then
	// restored from a snapshot and later writes are lost, even if no watched key changed (hazard
	// K5).
	OnBack func()
	// Dial, if set, opens the connections, for example through an SSH tunnel.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Transport, if set, replaces the network, as in the simulation.
	Transport http.RoundTripper
	// Jitter staggers periodic requests; nil means RandomJitter. It is called concurrently.
	Jitter Jitter
}

// Jitter returns a duration in [0, limit) for a positive limit. what names the wait, so that tests
// can be deterministic.
type Jitter func(what string, limit time.Duration) time.Duration

// RandomJitter is the default Jitter.
func RandomJitter(_ string, limit time.Duration) time.Duration { return rand.N(limit) }

// Client speaks to one Consul agent. It is safe for concurrent use; a process
// needs only one (hazard K9).
type Client struct {
	api *api.Client
	// settled is api's configuration, for requests that api lacks.
	settled   *api.Config
	transport *http.Transport
	timeout   time.Duration
	wait      time.Duration
	anyServer bool
	jitter    Jitter
	onError   func(what string, err error)
	onBack    func()
	rounds    rounds
	onWrite   func(context.Context, []Op)
}

// New returns a client without contacting Consul. It fails only for invalid options, such as an
// unreadable token file.
func New(o Options) (*Client, error) {
	transport := newTransport()
	if o.Dial != nil {
		transport.DialContext, transport.Proxy = o.Dial, nil
	}
	cfg := api.DefaultConfig()
	cfg.Transport = transport
	tokenFile, err := o.applyTo(cfg)
	if err != nil {
		return nil, err
	}
	if o.Transport != nil {
		cfg.HttpClient = &http.Client{Transport: o.Transport}
	} else if cfg.HttpClient, err = httpClient(transport, cfg.TLSConfig); err != nil {
		return nil, err
	}
	cfg.HttpClient.CheckRedirect = checkRedirect
	cfg.HttpClient.Transport = shortErrors{consistentReads{cfg.HttpClient.Transport}}
	if tokenFile != "" {
		cfg.HttpClient.Transport = &rotatingToken{next: cfg.HttpClient.Transport, path: tokenFile}
	}
	client, err := api.NewClient(cfg)
	if err != nil {
		return nil, fmt.Errorf("setting up the Consul client for %s: %w", cfg.Address, err)
	}
	c := &Client{api: client, settled: cfg, transport: transport, timeout: o.Timeout, wait: o.Wait, anyServer: o.AnyServer, jitter: o.Jitter, onError: o.OnError, onBack: o.OnBack}
	if c.timeout <= 0 {
		c.timeout = defaultTimeout
	}
	if c.wait <= 0 || c.wait > maxWait {
		c.wait = maxWait
	}
	if c.jitter == nil {
		c.jitter = RandomJitter
	}
	if c.onError == nil {
		c.onError = func(string, error) {}
	}
	return c, nil
}

// applyTo overrides the environment's values in cfg with the options, and normalizes them. It returns the file from
// which it read the token, if any.
func (o Options) applyTo(cfg *api.Config) (tokenFile string, err error) {
	if o.Address != "" {
		cfg.Address = o.Address
	}
	if cfg.Address, err = Address(cfg.Address); err != nil {
		return "", err
	}
	o.TLS.applyTo(&cfg.TLSConfig)
	if err := o.basicAuth(cfg); err != nil {
		return "", err
	}
	switch {
	case o.TokenFile != "":
		cfg.Token, cfg.TokenFile = "", o.TokenFile
	case o.Token != "":
		cfg.Token, cfg.TokenFile = o.Token, ""
	}
	if cfg.TokenFile == "" {
		cfg.Token, err = checkToken("the token (CONSUL_HTTP_TOKEN)", cfg.Token)
		return "", err
	}
	token, err := readToken(cfg.TokenFile)
	if err == nil && token != "" { // otherwise use the api package's fallbacks
		tokenFile, cfg.Token, cfg.TokenFile = cfg.TokenFile, token, ""
	}
	return tokenFile, err
}

// newTransport reuses connections to save round trips. Keepalives detect a dead peer in about 25 s,
// for which a watch would otherwise wait 10 minutes.
func newTransport() *http.Transport {
	dialer := &net.Dialer{
		Timeout: 3 * time.Second,
		KeepAliveConfig: net.KeepAliveConfig{
			Enable: true, Idle: 10 * time.Second, Interval: 5 * time.Second, Count: 3,
		},
	}
	return &http.Transport{
		Proxy:                 http.ProxyFromEnvironment,
		DialContext:           dialer.DialContext,
		MaxIdleConnsPerHost:   max(4, runtime.GOMAXPROCS(0)),
		IdleConnTimeout:       2 * time.Minute,
		TLSHandshakeTimeout:   5 * time.Second,
		ExpectContinueTimeout: time.Second,
	}
}

// Close closes idle connections. Running calls and watches are unaffected.
func (c *Client) Close() {
	if c.transport != nil {
		c.transport.CloseIdleConnections()
	}
}

// Anonymous is the token for unauthenticated callers. Sending none would use the Consul agent's
// default token.
const Anonymous = "anonymous"

// As returns a client that uses token and shares c's connections.
func (c *Client) As(token string) (*Client, error) {
	cfg := *c.settled
	var err error
	if cfg.Token, err = checkToken("the token", token); err != nil {
		return nil, err
	}
	cfg.Token, cfg.TokenFile = cmp.Or(cfg.Token, Anonymous), ""
	if own, ok := cfg.HttpClient.Transport.(*rotatingToken); ok { // a revoked token must not become the current one
		cfg.HttpClient = &http.Client{Transport: own.next, CheckRedirect: checkRedirect}
	}
	client, err := api.NewClient(&cfg)
	if err != nil {
		return nil, fmt.Errorf("setting up the Consul client for %s: %w", cfg.Address, err)
	}
	return &Client{api: client, settled: &cfg, timeout: c.timeout, wait: c.wait, jitter: c.jitter, onError: func(string, error) {}}, nil
}

// WithOnWrite returns a client that calls fn for each transaction that it commits. It shares c's connections and token.
func (c *Client) WithOnWrite(fn func(context.Context, []Op)) *Client {
	return &Client{
		api: c.api, settled: c.settled, timeout: c.timeout, wait: c.wait, anyServer: c.anyServer, jitter: c.jitter,
		onError: c.onError, onBack: c.onBack, onWrite: fn,
	}
}

// Leader returns the address of Consul's leader, or ErrUnavailable if there is none. It is the cheapest
// check that Consul accepts writes.
func (c *Client) Leader(ctx context.Context) (string, error) {
	const what = "looking up the Consul leader"
	var leader string
	err := c.call(ctx, what, func(ctx context.Context) error {
		_, err := c.api.Raw().Query("/v1/status/leader", &leader, queryOptions(ctx))
		return err
	})
	if err == nil && leader == "" {
		return "", fmt.Errorf("%s: %w: no cluster leader", what, ErrUnavailable)
	}
	return leader, err
}

// call runs a request with the client's timeout and classifies its error.
func (c *Client) call(ctx context.Context, what string, do func(context.Context) error) error {
	limited, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	return classify(ctx, what, do(limited))
}

func queryOptions(ctx context.Context) *api.QueryOptions {
	return (&api.QueryOptions{}).WithContext(ctx)
}

// consistentOptions returns the options for a consistent read. Without them, a server that is replaying its
// log after a restart returns old or missing keys (hazard K5).
func consistentOptions(ctx context.Context) *api.QueryOptions {
	return (&api.QueryOptions{RequireConsistent: true}).WithContext(ctx)
}

func writeOptions(ctx context.Context) *api.WriteOptions {
	return (&api.WriteOptions{}).WithContext(ctx)
}

// basicAuth overrides the environment's HTTP credentials. Errors never include the file's content.
func (o Options) basicAuth(cfg *api.Config) error {
	text, source := o.Auth, "the user and password for Consul"
	if o.AuthFile != "" {
		read, err := textfile.Read(o.AuthFile)
		if err != nil {
			return fmt.Errorf("reading the user and password for Consul: %w", err)
		}
		text, source = strings.TrimRight(string(read), "\r\n"), o.AuthFile
	}
	if text == "" && o.AuthFile == "" {
		return nil
	}
	user, password, found := strings.Cut(text, ":")
	if !found || user == "" || strings.ContainsAny(text, "\r\n") {
		return fmt.Errorf("%s: expected one line, user:password", source)
	}
	cfg.HttpAuth = &api.HttpBasicAuth{Username: user, Password: password}
	return nil
}
