//go:build long

package manual

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

const (
	// slowDetection keeps a stall on a busy host from causing a failover.
	slowDetection = " --down-after 30s"
	// slowSentinel is the same setting in a spec.
	slowSentinel = "\n[group.sentinel]\ndown_after = \"30s\"\n"
)

// TestSynchronousLong turns on synchronous durability and kills a replica, as the guide does.
func TestSynchronousLong(t *testing.T) {
	t.Parallel()
	s := newLab(t, "--proxy"+slowDetection)
	s.open("guides/synchronous.md", "Turn it on")
	const group = "[[group]]\nname = 'main'\nnodes = ['n1', 'n2', 'n3']\n"
	s.writeGroup(group + s.section.blocks("toml")[0] + slowSentinel + "lost_after = '30s'")
	s.waitForOutput("redfleet status")
	s.open("guides/synchronous.md", "When a node fails")
	s.waitForOutput("redfleet status")
}

// TestReadOnlyGuidesLong compares the output of commands that change nothing, and so can share a lab.
func TestReadOnlyGuidesLong(t *testing.T) {
	t.Parallel()
	s := newLab(t, "--proxy"+slowDetection)
	s.run("REDISCLI_AUTH=$(redfleet credentials show main) redis-cli -h " + s.network + "11 -p 7379 GET greeting")
	s.open("guides/proxy.md", "Monitor proxies")
	s.waitForOutput("redfleet status")

	s.open("guides/clients.md", "")
	s.substitute("sessions", "main")
	errtest.Must(t, s.section.compare(s.runRest()))

	s.open("guides/monitoring.md", "Configure Prometheus")
	s.substitute("127.0.0.", s.network)
	s.waitForOutput("curl")

	for _, page := range []string{"guides/upgrades.md", "guides/modules.md"} {
		s.open(page, "")
		s.writeGroup(s.section.blocks("toml")[0] + slowSentinel)
		s.waitForOutput("redfleet plan")
		s.runUntil("redfleet apply") // these pages show only the plan
	}
}

// TestClientCertificateLong issues a certificate and connects with it.
func TestClientCertificateLong(t *testing.T) {
	t.Parallel()
	s := newLab(t, "--tls"+slowDetection)
	s.run("export REDISCLI_AUTH=$(redfleet credentials show main)")
	s.open("security/tls.md", "Issue a client certificate")
	s.substitute("10.0.0.", s.network)
	s.substitute("--askpass", "")
	s.pending = []string{strings.Join(s.pending, "\n")} // cd lasts for one run
	errtest.Must(t, s.section.compare(s.runRest()))
}

// TestImportLong imports a single server and compares the output of the cutover.
func TestImportLong(t *testing.T) {
	t.Parallel()
	const password = "the-password-of-the-source"
	s := newLab(t, slowDetection)
	_, source := redistest.Serve(t, t.TempDir(), password)
	s.run(fmt.Sprintf("umask 077; echo %s >old.password; redis-cli -u redis://default:%[1]s@%s SET greeting hello", password, source))
	s.open("guides/migration.md", "Import from another deployment")
	s.substitute("10.0.9.1:26379/mymaster", source.String())
	s.substitute("cart", "main")
	start, cutOver := s.runUntil("redfleet import"), s.runUntil("redfleet import")
	output := s.run(start + ` >import.log 2>&1 &
trap 'kill $! || true; cat import.log >&2' EXIT
until grep -qs 'waiting for the cutover' import.log; do kill -0 $!; sleep 0.1; done
` + cutOver + "; wait $!")
	asInGuide := strings.NewReplacer("main", "cart", source.String(), "10.0.9.2:6379")
	errtest.Must(t, s.section.compare(asInGuide.Replace(output)))
}

// TestStandbyLong applies the guide's specs to two labs, and compares the status of the standby.
func TestStandbyLong(t *testing.T) {
	t.Parallel()
	const page = "guides/standby-site.md"
	active, standby := newLab(t, slowDetection), newLab(t, slowDetection)
	password := filepath.Join(t.TempDir(), "password")
	adapt := strings.NewReplacer("10.1.0.", active.network, "10.2.0.", standby.network, `"m`, `"n`, "/root/sessions.pass", password)
	for i, s := range []*shell{active, standby} {
		s.run("redfleet group remove main --wait") // frees the default ports
		s.writeGroup(adapt.Replace(readSections(t, page)["Set up a standby"].blocks("toml")[i]) + slowSentinel)
		s.run("redfleet apply fleet.toml --wait; umask 077; redfleet credentials show sessions >" + password)
	}
	standby.open(page, "Check the standby")
	// The offsets and the servers that carry the link differ between runs, and the page has other node names.
	details := regexp.MustCompile(`replica of \S+|here, \w+|\d+ bytes ahead of \w+|\b\d+ 0\b`)
	standby.waitForOutput("redfleet site status", details)
}

// writeGroup replaces fleet.toml with a spec that has only this group.
func (s *shell) writeGroup(group string) {
	errtest.Must(s.t, os.WriteFile(filepath.Join(s.dir, "fleet.toml"), []byte("[fleet]\nname = 'lab'\n"+group), 0o600))
}
