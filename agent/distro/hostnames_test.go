package distro

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestAnnouncedHost(t *testing.T) {
	const address = "fd00::11"
	dns := localAddresses{lookup: func(name string) []netip.Addr {
		return map[string][]netip.Addr{
			"own.example": {netip.MustParseAddr(address)}, "debian.example": {netip.MustParseAddr("127.0.1.1")},
			"pool.example": {netip.MustParseAddr(address), netip.MustParseAddr("fd00::12")},
		}[name]
	}}
	for _, tc := range []struct{ configured, announced, host, advice string }{
		{"kv-1.example", "", address, ""},
		{"kv-1.example", "FD00::0011", address, ""},
		{"kv-1.example", "KV-1.example", "kv-1.example", ""},
		{"kv-1.example", "own.example", address, `set announce_hostname = "own.example"`},
		{"kv-1.example", "198.51.100.1", address, `set address = "198.51.100.1"`},
		{"", "Own.example.", "own.example", ""},
		{"", "debian.example", address, "does not resolve to " + address},
		{"", "pool.example", address, "does not resolve to " + address},
		{"", "unknown.example", address, "does not resolve to " + address},
	} {
		u := fleet.Unmanaged{Addr: fleet.Addr{Host: address}}
		surveyor{Host: address, Hostname: tc.configured}.useAnnounced(&u, dns, "replica-announce-ip", tc.announced)
		got := strings.Join(u.Refusals(), "; ")
		if u.Addr.Host != tc.host || !strings.Contains(got, tc.advice) || tc.advice == "" && got != "" {
			t.Errorf("%q: host %s, refused for %q", tc, u.Addr.Host, got)
		}
	}
}
