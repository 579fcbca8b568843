package deploy

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/crypto/ssh"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/sys/sshclient"
)

//go:embed host.sh
var hostScript string

// host is a connected host.
type host struct {
	specfile.Host
	facts facts
	plan  hostPlan
	// consul reaches the host's Consul agent through the SSH connection, with the management token.
	consul *consul.Client

	ssh *ssh.Client
	// sudo is the prefix of commands that need root.
	sudo string
	// staged is set once files have been uploaded.
	staged bool
}

// connect logs in and checks that commands can run as root.
func (h *host) connect(ctx context.Context, dialer *sshclient.Dialer, user string) error {
	target, err := sshclient.ParseTarget(cmp.Or(h.SSH, h.Address))
	if err != nil {
		return err
	}
	target.User = cmp.Or(target.User, user)
	if h.ssh, err = dialer.Dial(ctx, target); err != nil || h.ssh.User() == "root" {
		return err
	}
	h.sudo = "sudo -n "
	if _, err := h.execute(ctx, h.sudo+"sh -c true", nil); err != nil {
		return fmt.Errorf("user %s cannot run commands as root (%w); install sudo and add this line to /etc/sudoers.d/%[1]s: "+
			"%[1]s ALL=(ALL) NOPASSWD: ALL", h.ssh.User(), err)
	}
	return nil
}

// run runs a step of host.sh and returns its output. The script precedes the input, so that sudo logs only the
// step and its arguments.
func (h *host) run(ctx context.Context, input io.Reader, step string, args ...string) (string, error) {
	command := fmt.Sprintf(`%ssh -c 'eval "$(dd bs=1 count=%d 2>/dev/null)"' redfleet-deploy %s`, h.sudo, len(hostScript), step)
	for _, arg := range args {
		command += " " + shellQuote(arg)
	}
	return h.execute(ctx, command, io.MultiReader(strings.NewReader(hostScript), cmp.Or[io.Reader](input, strings.NewReader(""))))
}

func shellQuote(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }

func (h *host) execute(ctx context.Context, command string, input io.Reader) (string, error) {
	session, err := h.ssh.NewSession()
	if err != nil {
		return "", fmt.Errorf("the SSH connection was lost: %w", err)
	}
	defer func() { _ = session.Close() }()
	var stdout, stderr bytes.Buffer
	session.Stdin, session.Stdout, session.Stderr = input, &stdout, &stderr
	done := make(chan error, 1)
	go func() { done <- session.Run(command) }()
	select {
	case <-ctx.Done():
		return "", ctx.Err()
	case err = <-done:
	}
	var exit *ssh.ExitError
	switch {
	case errors.As(err, &exit):
		return "", errors.New(cmp.Or(strings.TrimSpace(stderr.String()), exit.Error()))
	case err != nil && !errors.Is(err, io.EOF): // EOF means that the command did not read all its input
		return "", fmt.Errorf("the SSH connection was lost: %w", err)
	}
	return stdout.String(), nil
}

// upload copies a local file into the host's staging directory.
func (h *host) upload(ctx context.Context, path, name string) error {
	f, err := os.Open(path) //nolint:gosec // named in hosts.toml
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	h.staged = true
	_, err = h.run(ctx, f, "upload", name, strconv.FormatInt(info.Size(), 10))
	return err
}

// file is a file for a host. Only root can read it, unless it is public.
type file struct {
	content []byte
	public  bool
}

// files maps paths to files. Absolute paths are installed. Relative ones exist only during the step.
type files map[string]file

// archive returns the input of a step that receives files.
func (fs files) archive() io.Reader {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	// The last entry proves that the archive is complete. Writing to a buffer cannot fail.
	for _, path := range append(slices.Sorted(maps.Keys(fs)), "complete") {
		header := tar.Header{Name: path, Mode: 0o600, Size: int64(len(fs[path].content))}
		if strings.HasPrefix(path, "/") {
			header.Name = "root" + path
		}
		if fs[path].public {
			header.Mode = 0o644
		}
		_ = w.WriteHeader(&header)
		_, _ = w.Write(fs[path].content)
	}
	_ = w.Close()
	return &b
}

// sum returns a digest of the files and words. A host stores it once it has applied them.
func (fs files) sum(words ...string) string {
	digest := sha256.New()
	for _, path := range slices.Sorted(maps.Keys(fs)) {
		fmt.Fprintf(digest, "%q %q\n", path, fs[path].content)
	}
	fmt.Fprintf(digest, "%q", words)
	return fmt.Sprintf("%x", digest.Sum(nil))
}
