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
	"sync"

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

	ssh sshclient.Conn
	// sudo is the prefix of commands that need root, and sudoInput the line with its password, if it needs one.
	sudo, sudoInput string
	// isolated is set if the host's Consul agent is running, but is not part of a cluster with a leader.
	isolated bool
	// staged is set once files have been uploaded.
	staged bool
}

// outputBegins separates the output of a command from whatever a login script prints.
const outputBegins = "redfleet-output-begins\n"

// login connects to the host.
func (h *host) login(ctx context.Context, dialer *sshclient.Dialer, user string) error {
	target, err := sshclient.ParseTarget(cmp.Or(h.SSH, h.Address))
	if err != nil {
		return err
	}
	target.User = cmp.Or(target.User, user)
	h.ssh, err = dialer.Dial(ctx, target)
	return err
}

// becomeRoot finds out how commands can run as root.
func (h *host) becomeRoot(ctx context.Context, passwords *sudoPasswords) error {
	user, err := h.shell(ctx, "id -un")
	if user = strings.TrimSpace(user); err != nil || user == "root" {
		return err
	}
	h.sudo = "sudo -n "
	if _, err = h.shell(ctx, "true"); err != nil && strings.Contains(err.Error(), "sudo: ") && !strings.Contains(err.Error(), "not found") {
		h.sudo = "sudo -S -k -p '' "
		passwords.try(user+"@"+h.Name, func(password string) bool {
			h.sudoInput = password + "\n"
			_, err = h.shell(ctx, "true")
			return err == nil
		})
	}
	if err != nil {
		return fmt.Errorf("user %s cannot run commands as root (%w); type its sudo password, or install sudo and add this line to "+
			"/etc/sudoers.d/%[1]s: %[1]s ALL=(ALL) NOPASSWD: ALL", user, err)
	}
	return nil
}

// sudoPasswords asks for sudo's password, once for all hosts that accept it.
type sudoPasswords struct {
	// ask is nil if there is no way to prompt.
	ask func(prompt string) string

	mu   sync.Mutex
	last string
}

func (p *sudoPasswords) try(account string, accepted func(password string) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.last != "" && accepted(p.last) || p.ask == nil {
		return
	}
	if typed := p.ask("sudo password for " + account + ": "); typed != "" && accepted(typed) {
		p.last = typed
	}
}

// run runs a step of host.sh and returns its output.
func (h *host) run(ctx context.Context, input io.Reader, step string, args ...string) (string, error) {
	var out bytes.Buffer
	err := h.stream(ctx, input, &out, step, args...)
	return afterLogin(out.String()), err
}

// stream is like run, but passes all output on as it arrives. The script precedes the input, so that sudo logs only the
// step and its arguments.
func (h *host) stream(ctx context.Context, input io.Reader, out io.Writer, step string, args ...string) error {
	command := "redfleet-deploy " + step
	for _, arg := range args {
		command += " " + shellQuote(arg)
	}
	input = io.MultiReader(strings.NewReader(hostScript), cmp.Or[io.Reader](input, strings.NewReader("")))
	return h.execute(ctx, fmt.Sprintf(`eval "$(dd bs=1 count=%d 2>/dev/null)"`, len(hostScript)), command, input, out)
}

// shell runs a script that has no single quotes.
func (h *host) shell(ctx context.Context, script string) (string, error) {
	var out bytes.Buffer
	err := h.execute(ctx, script, "", strings.NewReader(""), &out)
	return afterLogin(out.String()), err
}

// shellQuote quotes a word for a script. Unlike escape.Shell, it keeps control characters, as dash requires.
func shellQuote(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }

func afterLogin(output string) string {
	if _, own, found := strings.Cut(output, outputBegins); found {
		return own
	}
	return output
}

func (h *host) execute(ctx context.Context, script, words string, input io.Reader, out io.Writer) error {
	var stderr bytes.Buffer
	command := fmt.Sprintf("%ssh -c 'echo %s; echo %[2]s >&2; %s' %s", h.sudo, strings.TrimSpace(outputBegins), script, words)
	status, err := h.ssh.Run(ctx, command, io.MultiReader(strings.NewReader(h.sudoInput), input), out, &stderr)
	if err == nil && status != 0 {
		return errors.New(cmp.Or(strings.TrimSpace(afterLogin(stderr.String())), fmt.Sprint("exit status ", status)))
	}
	return err
}

// runsConsul reports whether the host's Consul agent works.
func (h *host) runsConsul() bool { return h.facts.runs(consulUnit) && !h.isolated }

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
