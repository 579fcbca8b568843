package distro

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestAnnouncedHost(t *testing.T) {
	s := Surveyor{Host: "fd00::11", Hostname: "kv-1.example"}
	for announced, want := range map[string]struct{ host, advice string }{
		"":             {host: s.Host},
		"FD00::0011":   {host: s.Host},
		"KV-1.example": {host: s.Hostname},
		"kv-2.example": {s.Host, `set announce_hostname = "kv-2.example"`},
		"198.51.100.1": {s.Host, `set address = "198.51.100.1"`},
	} {
		u := fleet.Unmanaged{Addr: fleet.Addr{Host: s.Host}}
		s.useAnnounced(&u, "replica-announce-ip", announced)
		got := strings.Join(u.Refusals(), "; ")
		if u.Addr.Host != want.host || !strings.Contains(got, want.advice) || want.advice == "" && got != "" {
			t.Errorf("%q: host %s, refused for %q", announced, u.Addr.Host, got)
		}
	}
}
