package storetest

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"testing"

	"github.com/redfleet/redfleet/internal/redistest"
	"github.com/redfleet/redfleet/internal/store"
)

// SSH starts an sshd with keys of its own, which lets this user in for SFTP alone. The store is the folder.
func SSH(t testing.TB, folder string) Server {
	t.Helper()
	const sshd = "/usr/sbin/sshd"
	if _, err := os.Stat(sshd); err != nil {
		t.Fatalf("%v; run .ci/install stores", err)
	}
	me, err := user.Current()
	must(t, err)
	if me.Uid == "0" { // its unit would make that
		must(t, os.MkdirAll("/run/sshd", 0o755))
	}
	dir, at := t.TempDir(), net.JoinHostPort(host, port(t))
	// The client knows the kind of host key that its library would not choose.
	key, known, other := Key(t, "ed25519"), Key(t, "ed25519"), Key(t, "ecdsa")
	run(t, dir, sshd, "-D", "-e", "-f", redistest.Write(t, dir, "config", fmt.Appendf(nil, `ListenAddress %s
HostKey %s
HostKey %s
AuthorizedKeysFile %s.pub
AllowUsers %s
AuthenticationMethods publickey
StrictModes no
UsePAM yes
PidFile none
DisableForwarding yes
Subsystem sftp internal-sftp
ForceCommand internal-sftp
`, at, other, known, key, me.Username)))
	await(t, func(ctx context.Context) error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", at)
		if err == nil {
			_ = conn.Close()
		}
		return err
	})
	w := newWire(t, at)
	return Server{Where: "ssh://" + me.Username + "@" + w.addr + folder, Wire: w, Access: store.Access{SSHKey: key, KnownHosts: w.KnownHosts(t, known)}}
}

// Key makes the file of a private key. The public one is beside it.
func Key(t testing.TB, kind string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "id_"+kind)
	if out, err := exec.CommandContext(t.Context(), "ssh-keygen", "-q", "-t", kind, "-N", "", "-f", file).CombinedOutput(); err != nil {
		t.Fatalf("ssh-keygen: %v: %s", err, out)
	}
	return file
}

// KnownHosts makes a file which says that the server has this key.
func (w *Wire) KnownHosts(t testing.TB, key string) string {
	t.Helper()
	public, err := os.ReadFile(key + ".pub")
	must(t, err)
	_, port, _ := net.SplitHostPort(w.addr)
	return redistest.Write(t, t.TempDir(), "known_hosts", fmt.Appendf(nil, "[%s]:%s %s", host, port, public))
}
