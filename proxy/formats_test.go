package proxy

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestPlaintextAfterUpgrade checks which proxies accept plaintext for a group with tls = "on", and which of them get
// that written into their settings.
func TestPlaintextAfterUpgrade(t *testing.T) {
	t.Parallel()
	const routes = `{"format": 1, "fleet": "shop", "routes": {"main": {"format": 1, "group": "main"}}%s}`
	old, current := fmt.Sprintf(routes, ""), fmt.Sprintf(routes, `, "protocol": 7`)
	for name, tc := range map[string]struct {
		settings, cache    string
		accepts, rewritten bool
	}{
		"new":                      {},
		"restarted":                {cache: current},
		"local":                    {settings: "local = true", accepts: true},
		"allowed":                  {settings: `tls = "both"`, accepts: true},
		"allowed for the group":    {settings: "[group.main]\ntls = \"both\"", accepts: true},
		"upgraded":                 {cache: old, accepts: true, rewritten: true},
		"upgraded, with a table":   {settings: "[consul]\naddress = \"127.0.0.1:8500\"", cache: old, accepts: true, rewritten: true},
		"upgraded, requires TLS":   {settings: `tls = "on"`, cache: old},
		"upgraded, required there": {settings: "[group.main]\ntls = \"on\"", cache: old, rewritten: true},
		"of another fleet before":  {cache: strings.Replace(old, "shop", "other", 1)},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			path := filepath.Join(dir, "proxy.toml")
			text := fmt.Sprintf("fleet = \"shop\"\nstate_dir = %q\n%s\n", dir, tc.settings)
			errtest.Must(t, os.WriteFile(path, []byte(text), 0o600))
			if tc.cache != "" {
				errtest.Must(t, os.WriteFile(filepath.Join(dir, "routes.json"), []byte(tc.cache), 0o600))
			}
			start := func(when string, want bool) {
				t.Helper()
				c, _, err := specfile.ProxySettings(path)
				errtest.Must(t, err)
				p := &proxy{Options: Options{Config: c, Log: logrus.New()}, inherited: &handover{}}
				p.routes = p.readRoutes()
				p.saveRoutes()
				g := &group{p: p, frontend: frontend{name: "main"}}
				if accepts := !g.requiresTLS(fleet.Route{TLS: fleet.TLSMode{Stage: fleet.TLSOn}}); accepts != want {
					t.Errorf("%s, the proxy accepts plaintext: %t", when, accepts)
				}
			}
			start("at the first start", tc.accepts)
			start("at the second start", tc.accepts)
			if rewritten := errtest.Value(UpgradeSettings(path)); rewritten != tc.rewritten {
				t.Errorf("the settings were rewritten: %t", rewritten)
			}
			start("after the package's step", tc.accepts)
			if tc.rewritten {
				errtest.Must(t, os.WriteFile(path, []byte(text), 0o600))
				start("once the line is deleted", false)
			}
		})
	}
}
