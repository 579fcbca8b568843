package view

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/adopt"
	"github.com/redfleet/redfleet/coordinator/adopt/adopttest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// sixGroups returns the survey of six groups with shared sentinels. Each server has a warning that names its address.
func sixGroups() adopt.Survey {
	state := adopttest.Group("1", "2", "3")
	for node, rec := range state.Reports {
		server, sentinel := rec.Report.Foreign[0], rec.Report.Foreign[1]
		master := sentinel.Sentinel.Masters[0]
		rec.Report.Foreign, sentinel.Sentinel.Masters, sentinel.Sentinel.Watches = []fleet.Unmanaged{sentinel}, nil, 6
		for port := 6380; port < 6386; port++ {
			u, redis, m := server, *server.Redis, master
			u.Unit, u.Addr.Port, u.Redis = fmt.Sprintf("redis-server@%d.service", port), port, &redis
			if redis.Role == fleet.RoleReplica {
				redis.Master.Port = port
			}
			u.Warned = []string{"it also listens on addresses other than " + u.Addr.Host + ", which its local clients may need"}
			if port == 6385 && node == "n2" {
				u.Refused = []string{"it is loading its data"}
			}
			m.Name, m.Addr.Port = fmt.Sprint("app", port), port
			m.Replicas = []fleet.Addr{adopttest.Addr("2", port), adopttest.Addr("3", port)}
			rec.Report.Foreign, sentinel.Sentinel.Masters = append(rec.Report.Foreign, u), append(sentinel.Sentinel.Masters, m)
		}
		state.Reports[node] = rec
	}
	return adopt.All(state, adopt.Ask{Fleet: "shop"})
}

func TestSurveySaysEachThingOnce(t *testing.T) {
	var b strings.Builder
	errtest.Must(t, Survey(&b, sixGroups(), Style{}))
	text := b.String()
	t.Logf("%d words:\n%s", len(strings.Fields(text)), text)
	for _, want := range []string{
		"redis-server@6385.service on n1, n2 and n3: it also listens on addresses other than ADDRESS, which",
		"its local clients may need", "the sentinels have no password", "192.0.2.1:26379", "dedicated sentinels",
		"refused: redis-server@6385.service on n2: it is loading its data", "port 26384 for app6384",
	} {
		if n := strings.Count(text, want); n != 1 {
			t.Errorf("%q appears %d times", want, n)
		}
	}
}
