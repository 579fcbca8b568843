package sshclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"
)

const (
	// connectTimeout limits connecting and logging in.
	connectTimeout = 20 * time.Second
	// keepAliveInterval and keepAliveTimeout detect a host that died during a command.
	keepAliveInterval = 15 * time.Second
	keepAliveTimeout  = 90 * time.Second
)

// Dialer connects to hosts as ssh would, following the user's OpenSSH configuration. It is safe for concurrent use.
type Dialer struct {
	// Config, if set, replaces ~/.ssh/config. KeyFile adds an IdentityFile, and Jump overrides ProxyJump.
	Config, KeyFile, Jump string
	// Accept decides whether to add an unknown host key to known_hosts, unless StrictHostKeyChecking does. It is
	// called for one host at a time.
	Accept func(host, fingerprint string) bool

	mu sync.Mutex
	// jumps shares the connections to jump hosts, because sshd limits concurrent logins.
	jumps   map[string]func() (*ssh.Client, error)
	clients []*ssh.Client
}

// Dial connects to t. The connection lasts until Close.
func (d *Dialer) Dial(ctx context.Context, t Target) (*ssh.Client, error) {
	return d.dial(ctx, t, d.Jump, nil)
}

// Close closes all connections.
func (d *Dialer) Close() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, c := range slices.Backward(d.clients) {
		_ = c.Close()
	}
}

// dial connects through the comma-separated jump hosts. waiting lists the jump hosts that need this connection.
func (d *Dialer) dial(ctx context.Context, t Target, jump string, waiting []string) (*ssh.Client, error) {
	s, err := readSettings(ctx, d.Config, t)
	if err != nil {
		return nil, err
	}
	if d.KeyFile != "" {
		s["identityfile"] = slices.Insert(s["identityfile"], 0, d.KeyFile)
	}
	open := (&net.Dialer{}).DialContext
	if jump = cmp.Or(jump, s.first("proxyjump")); jump != "" {
		via, err := d.jumpHost(ctx, jump, waiting)
		if err != nil {
			return nil, fmt.Errorf("jump host %s: %w", jump, err)
		}
		open = via.DialContext
	} else if s.first("proxycommand") != "" {
		return nil, errors.New("ProxyCommand in the SSH configuration is not supported; use ProxyJump")
	}
	login := s.login()
	client, err := connect(ctx, login, open)
	if unknown := (*unknownHostError)(nil); errors.As(err, &unknown) {
		if err = d.confirmHostKey(unknown, s.first("stricthostkeychecking")); err == nil {
			login.accepted = unknown.key
			client, err = connect(ctx, login, open)
		}
	}
	if err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.clients = append(d.clients, client)
	go keepAlive(client)
	return client, nil
}

func connect(ctx context.Context, l Login, open func(context.Context, string, string) (net.Conn, error)) (client *ssh.Client, err error) {
	limited, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	conn, err := open(limited, "tcp", l.Address)
	if err == nil {
		client, err = l.Connect(limited, conn)
	}
	switch {
	case err != nil && ctx.Err() == nil && limited.Err() != nil:
		return nil, fmt.Errorf("cannot connect to %s: no answer within %s", l.Address, connectTimeout)
	case conn == nil:
		return nil, fmt.Errorf("cannot connect to %s: %w", l.Address, cmp.Or(errors.Unwrap(err), err))
	}
	return client, err
}

// jumpHost returns the shared connection to the last of the jump hosts.
func (d *Dialer) jumpHost(ctx context.Context, jump string, waiting []string) (*ssh.Client, error) {
	if slices.Contains(waiting, jump) {
		return nil, errors.New("ProxyJump forms a loop")
	}
	comma := strings.LastIndex(jump, ",")
	last, err := ParseTarget(jump[comma+1:])
	if err != nil {
		return nil, err
	}
	d.mu.Lock()
	if d.jumps == nil {
		d.jumps = map[string]func() (*ssh.Client, error){}
	}
	if d.jumps[jump] == nil {
		d.jumps[jump] = sync.OnceValues(func() (*ssh.Client, error) {
			return d.dial(ctx, last, jump[:max(comma, 0)], append(waiting, jump))
		})
	}
	shared := d.jumps[jump]
	d.mu.Unlock()
	return shared()
}

// confirmHostKey adds the key to known_hosts if the StrictHostKeyChecking value or the user allows it, and otherwise
// returns unknown.
func (d *Dialer) confirmHostKey(unknown *unknownHostError, strict string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	name, file := unknown.login.hostKeyName(), unknown.login.KnownHosts[0]
	automatic := strict == "accept-new" || strict == "false"
	if !automatic && (strict == "true" || d.Accept == nil || !d.Accept(knownhosts.Normalize(name), ssh.FingerprintSHA256(unknown.key))) {
		return unknown
	}
	line := knownhosts.Line([]string{name}, unknown.key) + "\n"
	if old, _ := os.ReadFile(file); len(old) > 0 && old[len(old)-1] != '\n' { //nolint:gosec // the user's own
		line = "\n" + line
	}
	_ = os.MkdirAll(filepath.Dir(file), 0o700)                              // OpenFile reports a failure
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600) //nolint:gosec // the user's own
	if err == nil {
		_, err = f.WriteString(line)
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		return fmt.Errorf("saving the host key: %w", err)
	}
	return nil
}

// keepAlive closes the connection if the host stops answering. It returns when the connection is closed.
func keepAlive(c *ssh.Client) {
	closed := make(chan struct{})
	go func() { _ = c.Wait(); close(closed) }()
	for {
		select {
		case <-closed:
			return
		case <-time.After(keepAliveInterval):
		}
		timeout := time.AfterFunc(keepAliveTimeout, func() { _ = c.Close() })
		_, _, _ = c.SendRequest("keepalive@openssh.com", true, nil) // any reply will do
		timeout.Stop()
	}
}
