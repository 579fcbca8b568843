package storage

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"
	"golang.org/x/crypto/ssh/knownhosts"
)

// login contains the SSH credentials and known host keys for a host.
type login struct {
	user, host string
	keys       []ssh.Signer
	// agent is the socket of the user's ssh agent.
	agent      string
	knownHosts []string
}

func newLogin(user, host string, access Access) (login, error) {
	l := login{user: user, host: host, knownHosts: []string{access.KnownHosts}}
	home := filepath.Join("/", os.Getenv("HOME"), ".ssh")
	if access.KnownHosts == "" {
		l.knownHosts = []string{filepath.Join(home, "known_hosts"), "/etc/ssh/ssh_known_hosts"}
	}
	if access.SSHKey != "" {
		key, err := readKey(access.SSHKey)
		l.keys = []ssh.Signer{key}
		return l, err
	}
	for _, name := range []string{"id_ed25519", "id_ecdsa", "id_rsa"} {
		if key, err := readKey(filepath.Join(home, name)); err == nil {
			l.keys = append(l.keys, key)
		}
	}
	if l.agent = os.Getenv("SSH_AUTH_SOCK"); l.agent == "" && len(l.keys) == 0 {
		return l, fmt.Errorf("found no SSH agent and no key without a passphrase in %s; run ssh-add or ssh-keygen; for a coordinator, "+
			"set ssh_key_file under [backup] in coordinator.toml", home)
	}
	return l, nil
}

func readKey(file string) (ssh.Signer, error) {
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

func (l login) dial(ctx context.Context) (*ssh.Client, error) {
	known, err := knownhosts.New(slices.DeleteFunc(slices.Clone(l.knownHosts), func(file string) bool {
		_, err := os.Stat(file)
		return errors.Is(err, os.ErrNotExist)
	})...)
	if err != nil {
		return nil, fmt.Errorf("reading known hosts: %w", err)
	}
	var dialer net.Dialer
	conn, err := dialer.DialContext(ctx, "tcp", l.host)
	if err != nil {
		return nil, fmt.Errorf("%w; %s", err, checkHostAdvice)
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	keys := l.keys
	if l.agent != "" {
		if socket, err := dialer.DialContext(ctx, "unix", l.agent); err == nil {
			defer socket.Close()
			held, _ := agent.NewClient(socket).Signers()
			keys = append(held, keys...)
		}
	}
	c, channels, requests, err := ssh.NewClientConn(conn, l.host, &ssh.ClientConfig{User: l.user, Auth: []ssh.AuthMethod{ssh.PublicKeys(keys...)},
		HostKeyCallback: known, HostKeyAlgorithms: l.algorithms(known, conn.RemoteAddr())})
	if err != nil {
		return nil, l.advise(err)
	}
	return ssh.NewClient(c, channels, requests), nil
}

// algorithms returns the host key algorithms, preferring those in known_hosts so that the host
// presents a known key. It finds them in the error returned for a dummy key.
func (l login) algorithms(known ssh.HostKeyCallback, at net.Addr) (names []string) {
	wrong, _ := ssh.NewPublicKey(make(ed25519.PublicKey, ed25519.PublicKeySize))
	var refusal *knownhosts.KeyError
	if !errors.As(known(l.host, at, wrong), &refusal) {
		return nil
	}
	for _, k := range refusal.Want {
		if k.Key.Type() == ssh.KeyAlgoRSA {
			names = append(names, ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256)
		} else {
			names = append(names, k.Key.Type())
		}
	}
	if len(names) == 0 {
		return nil
	}
	return append(names, ssh.SupportedAlgorithms().HostKeys...) // the known key may be a CA key
}

func (l login) advise(err error) error {
	var refusal *knownhosts.KeyError
	host, port, _ := net.SplitHostPort(l.host)
	switch {
	case errors.As(err, &refusal) && len(refusal.Want) == 0:
		return fmt.Errorf("unknown host key; add it and verify its fingerprint: ssh-keyscan -p %s %s >>%s", port, host, l.knownHosts[0])
	case errors.As(err, &refusal):
		return fmt.Errorf("the host key does not match line %d of %s, so this may be a different host; if the host was reinstalled, replace that line",
			refusal.Want[0].Line, refusal.Want[0].Filename)
	case strings.Contains(err.Error(), "unable to authenticate"):
		return fmt.Errorf("the host rejected the SSH key; add the public key to authorized_keys of user %s on that host", l.user)
	case unreachable(err):
		return fmt.Errorf("%w; %s", err, checkHostAdvice)
	}
	return err
}

// unreachable reports whether err is a network failure or a closed connection.
func unreachable(err error) bool {
	var network *net.OpError
	return errors.As(err, &network) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}
