//go:build long

package upgrade

import (
	"strings"
	"testing"
)

// TestPlaintextProxyClientsOf060Long upgrades a fleet whose proxies have plaintext clients for a group with TLS. No client
// may see an error, whether or not the package's step has written the setting. Deleting that line closes the proxy.
func TestPlaintextProxyClientsOf060Long(t *testing.T) {
	t.Parallel()
	released, present := build(t, release060)
	f := bringUp020(t, released, present)
	const settings, line = "n1/proxy.toml", "tls = \"both\"\n"
	for range 2 {
		f.run(present, "proxy", "--upgrade-settings", "--config", settings).Must(t)
	}
	if text := f.read(settings); strings.Count(text, line) != 1 {
		t.Fatalf("want the line %q once in:\n%s", line, text)
	}
	f.reloadProxy(1, "sessions", "carts")
	f.upgrade("coordinator n1", "coordinator n2", "agent n1", "agent n2", "agent n3", "proxy n2", "proxy n2")
	f.addWriter("sessions-via-new-n2", f.proxyClient(2, "sessions"))
	f.checkUndisturbed("a new plaintext client has connected")
	f.stopWriters()

	f.write(settings, strings.Replace(f.read(settings), line, "", 1))
	f.start(present, "proxy n1")
	withoutTLS, withTLS := f.proxyClient(1, "carts"), f.proxyClient(1, "sessions")
	defer withoutTLS.Close()
	defer withTLS.Close()
	eventually(t, waitLimit, "the proxy serves the group without TLS", func() string {
		if err := withoutTLS.Ping(t.Context()).Err(); err != nil {
			return err.Error()
		}
		return ""
	})
	if withTLS.Ping(t.Context()).Err() == nil {
		t.Error("the proxy still accepts plaintext for the group with TLS")
	}
}
