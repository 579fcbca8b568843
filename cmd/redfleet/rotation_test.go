package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// rotatable returns a site that serves spec with planted as its password.
func rotatable(t *testing.T, spec string) *site {
	t.Helper()
	s := running(t, spec)
	generated(s)
	s.put(s.keys.Control(), fleet.Control{Format: fleet.Format, FleetID: "f", Committed: 1, Recipient: s.key.Recipient()})
	return s
}

// agentsHave writes agent reports with the given secret version and keys.
func (s *site) agentsHave(version int, keys ...string) {
	for _, node := range []string{"n1", "n2", "n3"} {
		s.put(s.keys.Report(node), fleet.Report{Format: fleet.Format, Protocol: fleet.Protocol, Node: node, At: time.Now(), Keys: keys,
			Instances: []fleet.InstanceReport{{ID: "redis-main-6379", SecretVersion: version}, {ID: "sentinel-main-26379", SecretVersion: version}}})
	}
}

// secretIs stores a new secret version, as a coordinator would.
func (s *site) secretIs(version int, text, recipient string) {
	password, _ := secret.NewPassword(text)
	sealed, err := secret.Encrypt(recipient, password)
	errtest.Must(s.t, err)
	g := s.group("main")
	g.CredentialsVersion = version
	s.put(s.keys.Group("main"), g)
	s.put(s.keys.Secret("main"), fleet.Secret{Format: fleet.Format, Group: "main", Version: version, Recipient: recipient, Sealed: sealed})
	s.put(s.keys.Control(), fleet.Control{Format: fleet.Format, FleetID: "f", Committed: 1, Recipient: recipient})
}

func TestRotateAPassword(t *testing.T) {
	from := file(t, "password", planted+"\n")
	spec := shopSpec + "password = { file = \"" + from + "\" }\n"
	s := rotatable(t, spec)
	rotate := func(more ...string) outcome {
		return s.run(append([]string{"credentials", "rotate", "main"}, more...)...)
	}
	rotate().want(t, exitOther, "", "write the new one to that file")
	rotate("--password-file", from).want(t, exitOther, "", "contains the current password of group \"main\"")
	errtest.Must(t, os.WriteFile(from, []byte("the-next-one"), 0o600))
	s.run("apply", file(t, "spec.toml", spec)).want(t, exitOther, "", "redfleet credentials rotate main --password-file")
	rotate("--password-file", from).want(t, exitOther, "", "no agent has reported from n1, n2, n3")
	s.agentsHave(1, s.key.Recipient())
	rotate("--password-file", from).want(t, exitPending, "", "removed after 24h")
	rotate("--grace", "-1s").want(t, exitUsage, "", "0 or more")
	rotate("--without", "n33").want(t, exitUsage, "", "no node \"n33\"")
	rotate("-o", "json").want(t, exitUsage, "", "--yes")
	s.run("credentials", "rotate", "mian").want(t, exitUsage, "", "main")
	for command, message := range map[string]string{"finish": "no rotation is in progress", "revert": "previous passwords are not stored"} {
		redfleet(t, "credentials", command, "main", "--consul", s.address, "--fleet", "shop").want(t, exitOther, "", message)
	}
	out := rotate("--password-file", from, "--yes", "-o", "json")
	var created operation.Entry
	if err := json.Unmarshal([]byte(out.stdout), &created); err != nil {
		t.Fatal(err, out)
	}
	entry, _, _ := s.client.Get(t.Context(), s.keys.Operation(created.ID))
	op, _ := records.Decode[fleet.Operation](entry.Key, entry.Value)
	if got, err := s.key.Decrypt(op.Rotation.Sealed, ""); err != nil || got.Reveal() != "the-next-one" || strings.Contains(s.raw()+out.stdout, "the-next-one") {
		t.Errorf("the request lacks the password, or it is to be seen: %v", err)
	}
	s.secretIs(4, "the-next-one", s.key.Recipient())
	s.run("plan", file(t, "spec.toml", spec), "--key", s.keyFile).want(t, exitGood, "", "")
}

func TestRotateTheKey(t *testing.T) {
	s := rotatable(t, shopSpec+"password = { file = \""+file(t, "password", planted)+"\" }\n")
	both, alone := filepath.Join(t.TempDir(), "both.key"), filepath.Join(t.TempDir(), "new.key")
	s.agentsHave(1, s.key.Recipient())
	s.run("key", "rotate", "--key", s.keyFile).want(t, exitOther, "", "run redfleet key new")
	s.run("key", "drop", alone, "--key", s.keyFile).want(t, exitOther, "", "contains only one key")
	s.run("key", "new", s.keyFile, "--key", s.keyFile).want(t, exitOther, "", "never overwritten")
	s.run("key", "new", both, "--key", s.keyFile).want(t, exitGood, "install -m 600", "")
	key, err := secret.LoadKey(both)
	errtest.Must(t, err)
	s.run("key", "rotate", "--key", both, "--yes").want(t, exitOther, "", "missing on n1, n2, n3")
	s.run("key", "drop", alone, "--key", both).want(t, exitOther, "", "first run redfleet key rotate")
	s.agentsHave(1, key.Recipients()...)
	s.run("key", "rotate", "--key", both, "--yes").want(t, exitGood, "submitted", "")
	if len(s.spec().Passwords) > 0 {
		t.Error("the spec keeps a password for the old key")
	}
	s.secretIs(2, planted, key.Newest())
	s.run("key", "drop", alone, "--key", both).want(t, exitOther, "", "the disk of n1, n2, n3")
	s.run("key", "new", alone, "--key", s.keyFile).want(t, exitOther, "", "another fleet key")
	s.agentsHave(2, key.Recipients()...)
	s.run("key", "drop", alone, "--key", both, "-o", "json").want(t, exitGood, key.Newest(), "")
	if got, err := secret.LoadKey(alone); err != nil || len(got.Recipients()) != 1 || got.Recipient() != key.Newest() {
		t.Errorf("%v, %v", got.Recipients(), err)
	}
}
