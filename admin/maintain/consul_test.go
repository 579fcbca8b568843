package maintain

import (
	"fmt"
	"slices"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestCheckConsul(t *testing.T) {
	health := func(servers int, failed ...int) (h fleet.ConsulHealth) {
		for i := 1; i <= servers; i++ {
			h.Servers = append(h.Servers, fleet.ConsulServer{Name: fmt.Sprintf("N%d.example.com", i), Address: fmt.Sprint("10.0.0.", i),
				Healthy: !slices.Contains(failed, i)})
		}
		h.CanLose = max(0, servers-len(failed)-fleet.Majority(servers))
		return h
	}
	for name, c := range map[string]struct {
		health        fleet.ConsulHealth
		host, address string
		reboot, want  bool
	}{
		"one of three":              {health(3), "n1", "", true, true},
		"one of two":                {health(2), "n1", "", true, false},
		"the only one, by address":  {health(1), "web", "10.0.0.1", true, false},
		"the only one, no reboot":   {health(1), "n1", "", false, true},
		"a client of the only one":  {health(1), "n2", "", true, true},
		"another has failed":        {health(5, 2), "n1", "", false, false},
		"its own has failed anyway": {health(3, 1), "n1", "", true, true},
	} {
		if err := CheckConsul(c.health, c.host, c.address, c.reboot); (err == nil) != c.want {
			t.Errorf("%s: %v", name, err)
		}
	}
}
