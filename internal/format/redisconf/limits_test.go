package redisconf_test

import (
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
)

func TestLimitsClients(t *testing.T) {
	for _, c := range []struct {
		name, value string
		want        bool
	}{
		{"maxmemory-clients", "16mb", true},
		{"Maxmemory-Clients", "5%", true},
		{"maxmemory-clients", "0", false},
		{"maxmemory-clients", "0%", false},
		{"maxmemory-clients", "1gb", false},
		{"client-query-buffer-limit", "1mb", true},
		{"client-output-buffer-limit", "normal 0 0 0 pubsub 32mb 8mb 60", false},
		{"client-output-buffer-limit", "replica 256mb 64mb 60 NORMAL 0 8mb 60", true},
		{"client-output-buffer-limit", "normal 2gb 0 60", false},
		{"maxmemory", "16mb", false},
	} {
		if got := redisconf.LimitsClients(fleet.Directives{c.name: {c.value}}); got != c.want {
			t.Errorf("%s %s: got %v", c.name, c.value, got)
		}
	}
}
