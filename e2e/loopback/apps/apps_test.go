//go:build long

package apps

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// configuration is one lab, and the users that the applications log in as.
type configuration struct {
	topology string
	tls      bool
	// Each application runs once as a user of its own if namedUsers is set, and once as each of sharedUsers.
	namedUsers  bool
	sharedUsers []string
}

// The users that all applications can share. `redfleet init` writes initUser.
const defaultUser, initUser = "", "app"

func configurations() []configuration {
	if !fleettest.Full() {
		return []configuration{{topology: "sentinel", tls: true, namedUsers: true}}
	}
	return []configuration{
		{"sentinel", false, true, []string{defaultUser}},
		{"sentinel", true, true, []string{initUser}},
		{"cluster", false, true, []string{defaultUser}},
		{"cluster", true, true, []string{initUser}},
	}
}

// control has the results of a plain server, by event and application.
type control map[[2]string]result

// installApplications copies the programs and installs their libraries.
func installApplications(t *testing.T) []application {
	programs := t.TempDir()
	errtest.Must(t, os.CopyFS(programs, os.DirFS("programs")))
	modules := fleettest.Output(t, "../../../.ci/fetch/node-clients", "e2e/loopback/apps/programs")
	errtest.Must(t, os.Symlink(modules, filepath.Join(programs, "node_modules")))
	return applications(programs, filepath.Join(fleettest.Output(t, "../../../.ci/fetch/python-apps"), "python"))
}

func TestApplicationsLong(t *testing.T) {
	apps := installApplications(t)
	var nets fleettest.Nets
	plain := control{}
	t.Run("control", func(t *testing.T) { plain.measure(t, apps, nets.Take(t)+"11") })
	for _, c := range configurations() {
		t.Run(fmt.Sprintf("%s tls=%t", c.topology, c.tls), func(t *testing.T) {
			testLab(startLab(t, nets.Take(t), c), apps, plain)
		})
	}
}

// measure crashes a plain server with an append-only file, which restarts after a second.
func (c control) measure(t *testing.T, apps []application, host string) {
	const password = "control"
	dir := t.TempDir()
	conf := redistest.Write(t, dir, "redis.conf",
		fmt.Appendf(nil, "bind %s\nport 6380\ndir %q\nappendonly yes\nrequirepass %s\n", host, dir, password))
	// The server moves to the applications' port after it has loaded its data. LOADING errors would make the
	// control worse than it has to be.
	start := func() *redistest.Proc {
		server := redistest.Start(t, conf, host+":6380", password)
		server.Do("CONFIG", "SET", "port", "6379")
		return server
	}
	server := start()
	client := goredis.NewClient(&goredis.Options{Addr: host + ":6379", Password: password})
	defer client.Close()
	w := workload{t: t}
	for _, app := range apps {
		w.deployments = append(w.deployments, deploy(t, app, endpoint{host: host, port: "6379", password: password}))
	}
	w.warmUp()
	for _, event := range w.crashes() {
		results := w.measure(func() crash {
			crashed := event.run(client, 0)
			server.Stop(syscall.SIGKILL)
			time.Sleep(time.Second)
			server = start()
			return crashed
		})
		for i, d := range w.deployments {
			c[[2]string{event.name, d.name}] = results[i]
			logResult(d, event.name, results[i], configuration{topology: "plain"})
		}
	}
}

func testLab(l *lab, apps []application, plain control) {
	w := deployAll(l, apps)
	w.warmUp()
	planned := func(event string, run func()) {
		l.awaitHealthy()
		for i, r := range w.measure(func() crash { run(); return crash{} }) {
			check(w.deployments[i], event, r, result{}, l.configuration)
		}
	}
	switchover, replicas := []string{"failover", "main", "--yes"}, 2
	if l.topology == "cluster" {
		switchover, replicas = append(switchover, "--all"), 1
	}

	planned("switchover", func() { l.movesMaster(switchover...) })
	planned("rollout", func() {
		// The skipped gates measure the host, which the test keeps busy.
		l.Run("restart", "main", "--yes", "--wait", "--timeout", "4m", "--soak", "1s", "--skip-gate", "fsync,latency")
	})
	planned("reload", func() {
		for range 10 { // each one catches the clients in other states, such as in a TLS handshake
			l.reloadProxy()
		}
	})
	for _, event := range w.crashes() {
		l.awaitHealthy()
		for i, r := range w.measure(func() crash { return event.run(l.master(), replicas) }) {
			d := w.deployments[i]
			check(d, event.name, r, plain[[2]string{event.name, d.name}], l.configuration)
		}
	}
	// This is last because most processes keep the old password, and so cannot reconnect afterwards.
	planned("rotation", func() { w.rotate(l) })
}

// deployAll starts each application that supports the lab's topology, once for each kind of user.
func deployAll(l *lab, apps []application) workload {
	if l.topology == "cluster" {
		apps = slices.DeleteFunc(slices.Clone(apps), func(a application) bool { return !a.cluster })
	}
	if l.namedUsers {
		var users []aclUser
		for _, app := range apps {
			users = append(users, app.user)
		}
		l.addUsers(slices.Compact(users))
	}
	if slices.Contains(l.sharedUsers, initUser) {
		l.Run("apply", l.AppendFile("spec.toml", l.ApplicationUser()), "--yes", "--wait", "--timeout", "2m")
	}
	w := workload{t: l.t}
	for _, app := range apps {
		if l.namedUsers {
			w.deployments = append(w.deployments, deploy(l.t, app, l.endpoint(app.user.name)))
		}
		for _, user := range l.sharedUsers {
			w.deployments = append(w.deployments, deploy(l.t, app, l.endpoint(user)))
		}
	}
	return w
}

// check fails the test if a job was lost or doubled without an explanation, or if there were more exits or errors
// than allowed.
func check(d *deployment, event string, r, allowed result, c configuration) {
	logResult(d, event, r, c)
	var faults []string
	for what, counts := range map[string][2]int{
		"jobs lost":    {r.lost, r.unreplicated + r.inFlight},
		"jobs doubled": {r.doubled, r.unacknowledged},
		"exits":        {r.exits, allowed.exits},
		"errors":       {len(r.errors), len(allowed.errors)},
	} {
		if counts[0] > counts[1] {
			faults = append(faults, fmt.Sprintf("%d %s (at most %d allowed)", counts[0], what, counts[1]))
		}
	}
	if len(faults) > 0 {
		d.t.Errorf("%s as %s, %s: %q; errors: %q\n%s",
			d.name, d.user(), event, faults, slices.Compact(r.errors), d.logTail())
	}
}

func logResult(d *deployment, event string, r result, c configuration) {
	d.t.Logf("app name=%s event=%s submitted=%d lost=%d doubled=%d worker_exits=%d "+
		"errors=%d unreplicated=%d in_flight=%d unacknowledged=%d user=%s tls=%t topology=%s",
		d.name, event, r.submitted, r.lost, r.doubled, r.exits,
		len(r.errors), r.unreplicated, r.inFlight, r.unacknowledged, d.user(), c.tls, c.topology)
}
