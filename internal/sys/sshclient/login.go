// Package sshclient opens SSH connections. A Dialer runs OpenSSH if it is installed. A Login uses a built-in client, with
// public keys and known_hosts files.
package sshclient

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"
	"golang.org/x/crypto/ssh/knownhosts"

	"github.com/redfleet/redfleet/internal/escape"
)

// Login holds the credentials and the known host keys for one host.
type Login struct {
	// Address is host:port.
	User, Address string
	Keys          []ssh.Signer
	// Agent is the socket of the user's SSH agent, if any.
	Agent      string
	KnownHosts []string
}

// ReadKey reads a private key that has no passphrase.
func ReadKey(file string) (ssh.Signer, error) {
	text, err := os.ReadFile(file) //nolint:gosec // the user's own
	if err != nil {
		return nil, fmt.Errorf("reading the SSH key: %w", err)
	}
	key, err := ssh.ParsePrivateKey(text)
	if err != nil {
		return nil, fmt.Errorf("%s is not a private key, or has a passphrase; generate a key with: ssh-keygen -t ed25519 -N '' -f FILE", file)
	}
	return key, nil
}

// Connect logs in over conn, and closes conn if that fails.
func (l Login) Connect(ctx context.Context, conn net.Conn) (*ssh.Client, error) {
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	known, err := knownhosts.New(slices.DeleteFunc(slices.Clone(l.KnownHosts), func(file string) bool {
		_, err := os.Stat(file)
		return errors.Is(err, os.ErrNotExist)
	})...)
	if err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("reading known hosts: %w", err)
	}
	var held []ssh.Signer
	if l.Agent != "" {
		if socket, err := (&net.Dialer{}).DialContext(ctx, "unix", l.Agent); err == nil {
			defer socket.Close()
			held, _ = agent.NewClient(socket).Signers()
		}
	}
	var presented ssh.PublicKey
	verify := func(host string, at net.Addr, key ssh.PublicKey) error {
		presented = key
		return known(host, at, key)
	}
	c, channels, requests, err := ssh.NewClientConn(conn, l.Address, &ssh.ClientConfig{
		User: l.User, Auth: []ssh.AuthMethod{ssh.PublicKeys(slices.Concat(l.Keys, held)...)},
		HostKeyCallback: verify, HostKeyAlgorithms: l.algorithms(known, conn.RemoteAddr())})
	if err != nil {
		return nil, l.advise(err, presented)
	}
	return ssh.NewClient(c, channels, requests), nil
}

// algorithms returns the host key algorithms, preferring those in known_hosts so that the host
// presents a known key. It finds them in the error returned for a dummy key.
func (l Login) algorithms(known ssh.HostKeyCallback, at net.Addr) (names []string) {
	wrong, _ := ssh.NewPublicKey(make(ed25519.PublicKey, ed25519.PublicKeySize))
	var refusal *knownhosts.KeyError
	if !errors.As(known(l.Address, at, wrong), &refusal) {
		return nil
	}
	for _, k := range refusal.Want {
		if k.Key.Type() == ssh.KeyAlgoRSA {
			names = append(names, ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256)
		} else {
			names = append(names, k.Key.Type())
		}
	}
	if len(names) == 0 { // as OpenSSH does, so that the fingerprint is the familiar one
		names = []string{ssh.KeyAlgoED25519}
	}
	return append(names, ssh.SupportedAlgorithms().HostKeys...) // the known key may be a CA key
}

// unknownHostError is returned for a host that known_hosts does not list.
type unknownHostError struct {
	login Login
	key   ssh.PublicKey
}

// ErrUnknownHost matches the error for a host that known_hosts does not list.
var ErrUnknownHost = errors.New("unknown host key")

func (*unknownHostError) Unwrap() error { return ErrUnknownHost }

func (e *unknownHostError) Error() string {
	host, port, _ := net.SplitHostPort(e.login.Address)
	return fmt.Sprintf("unknown host key %s; verify this fingerprint, and add the key: ssh-keyscan -p %s %s >>%s",
		ssh.FingerprintSHA256(e.key), port, escape.Shell(host), escape.Shell(e.login.KnownHosts[0]))
}

func (l Login) advise(err error, presented ssh.PublicKey) error {
	var refusal *knownhosts.KeyError
	switch {
	case errors.As(err, &refusal) && len(refusal.Want) == 0:
		return &unknownHostError{l, presented}
	case errors.As(err, &refusal):
		return fmt.Errorf("the host key does not match line %d of %s, so this may be a different host; if the host was reinstalled, replace that line",
			refusal.Want[0].Line, refusal.Want[0].Filename)
	case strings.Contains(err.Error(), "unable to authenticate"):
		return fmt.Errorf("the host rejected the SSH key; add the public key to authorized_keys of user %s on that host, "+
			"or load a key that has a passphrase with ssh-add", l.User)
	}
	return err
}
