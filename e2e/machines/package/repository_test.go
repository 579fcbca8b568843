//go:build e2e

package debian

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/harness/machinetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// repository is an apt repository on this host, with a keyring of throwaway keys.
type repository struct {
	host
	dir, keyring string
}

func newRepository(h host) repository {
	r := repository{h, filepath.Join(h.t.TempDir(), "apt"), ""}
	keyring, err := os.MkdirTemp("", "gpg") // short, because it contains sockets
	errtest.Must(h.t, err)
	r.keyring = "GNUPGHOME=" + keyring
	h.t.Cleanup(func() {
		command(context.WithoutCancel(h.ctx), h.t, []string{r.keyring}, "gpgconf", "--kill", "gpg-agent")
		errtest.Must(h.t, os.RemoveAll(keyring))
	})
	for _, key := range []string{"release@example.com", "other@example.com"} {
		command(h.ctx, h.t, []string{r.keyring}, "gpg", "--batch", "--passphrase=", "--quick-generate-key", key, "ed25519", "sign")
	}
	return r
}

// add adds a package to the repository and signs it with key.
func (r repository) add(key, deb string) (string, error) {
	cmd := exec.CommandContext(r.ctx, "../../../packaging/apt-repository.sh", r.dir, deb)
	cmd.Env = append(os.Environ(), r.keyring, "SIGNING_KEY="+key)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// publish adds a package and replaces the node's copy of the repository.
func (r repository) publish(key, deb string) {
	r.t.Helper()
	if out, err := r.add(key, deb); err != nil {
		r.t.Fatalf("adding %s: %v\n%s", deb, err, out)
	}
	archive := filepath.Join(r.t.TempDir(), "apt.tar")
	command(r.ctx, r.t, nil, "tar", "-cf", archive, "-C", r.dir, ".")
	r.run("sh", "-ec", `rm -rf /srv/redfleet; mkdir /srv/redfleet; tar -xf "$0" -C /srv/redfleet`, r.put(archive))
}

// refuses checks that a command fails with the given message.
func (h host) refuses(message string, argv ...string) {
	h.t.Helper()
	if out, code := h.try(argv...); code == 0 || !strings.Contains(out, message) {
		h.t.Errorf("%s: exit status %d, want a failure with %q:\n%s", strings.Join(argv, " "), code, message, out)
	}
}

// TestAptRepository checks that a fresh node installs and upgrades from the signed repository, and that apt refuses it
// when it is unsigned, signed with another key or modified.
//
//suite:ci
func TestAptRepository(t *testing.T) {
	ctx := machinetest.Context(t, 5*time.Minute)
	h := host{machinetest.New(ctx, t, machinetest.Options{Nodes: 1, NoConsul: true}).Nodes[0], ctx, t}
	r, first := newRepository(h), machinetest.Package(ctx, t)
	r.publish("release@example.com", first)
	h.run("sh", "-ec", `install -D -m 0644 /srv/redfleet/redfleet.gpg /etc/apt/keyrings/redfleet.gpg
		rm -f /etc/apt/sources.list.d/*
		echo 'deb [signed-by=/etc/apt/keyrings/redfleet.gpg] copy:/srv/redfleet stable main' >/etc/apt/sources.list`)
	update := []string{"apt-get", "update", "--error-on=any"}
	h.run(update...)
	h.wantOutput(h.run("apt-get", "install", "--yes", "redfleet"), "installed but not running yet")
	h.member()
	servers, daemon := []machinetest.Instance{h.unit(redis), h.unit(sentinel)}, h.unit(agent)
	installed := h.run("dpkg-query", "--show", "--showformat=${Version}", "redfleet")

	next := variant{version: "9999-1"}.build(ctx, t)
	r.publish("release@example.com", next)
	h.run(update...)
	h.wantOutput(h.run("apt-cache", "madison", "redfleet"), installed, "9999-1")
	h.run("sh", "-c", `printf tampered | dd of="$(find /srv/redfleet -name '*_9999-1_*')" bs=1 seek=100000 conv=notrunc`)
	h.refuses("Hash Sum mismatch", "apt-get", "upgrade", "--yes")
	r.publish("release@example.com", next)
	h.run("apt-get", "upgrade", "--yes")
	h.wantOutput(h.run("dpkg-query", "--show", "redfleet"), "9999-1")
	h.checkNotRestarted(servers)
	h.checkData()
	if h.unit(agent) == daemon {
		t.Error("the upgrade did not restart the agent")
	}

	h.run("sh", "-ec", "rm -r /var/lib/apt/lists; sed -i s/^Label:.*/Label:other/ /srv/redfleet/dists/stable/InRelease")
	h.refuses("BADSIG", update...)
	r.publish("other@example.com", next)
	h.refuses("NO_PUBKEY", update...)
	r.publish("none", next)
	h.refuses("is not signed", update...)

	next = variant{version: "9999-1", conffile: "# another build\n"}.build(ctx, t)
	if out, err := r.add("release@example.com", next); err == nil || !strings.Contains(out, "exists with other contents") {
		t.Errorf("replacing a published version: %v\n%s", err, out)
	}
}
