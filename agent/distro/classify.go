package distro

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/text"
	"github.com/redfleet/redfleet/systemd"
)

// queryTimeout bounds a query to a unit's server.
const queryTimeout = 2 * time.Second

// unitFacts is the input to classify.
type unitFacts struct {
	unit     systemd.Unit
	sentinel bool
	settings settings
	// unreadable is the error from reading the settings.
	unreadable error
	// data describes the data on disk, if any.
	data string
	// use and askErr are the result of querying the running server.
	use    usage
	askErr error
}

// usage summarizes a server's usage.
type usage struct {
	keys     int64
	clients  int
	replicas int
	replica  bool
}

// gather inspects a unit. It ignores clients whose names have a prefix in unused, which belong to
// unused sentinels.
func gather(ctx context.Context, u systemd.Unit, unused []string) unitFacts {
	f := unitFacts{unit: u, sentinel: strings.Contains(u.Name, "-sentinel")}
	if u.Masked && !u.Running {
		return f
	}
	f.settings, f.unreadable = readSettings(u.Argv, f.sentinel)
	if f.unreadable != nil {
		return f
	}
	if !f.sentinel {
		f.data = dataIn(f.settings.dir, f.settings.names)
	}
	if u.Running {
		f.use, f.askErr = queryUsage(ctx, f, unused)
	}
	return f
}

// dataIn describes the data in dir, or returns "" if there is none. Unreadable files count as data.
func dataIn(dir string, names rdb.Names) string {
	if dir == "" {
		return ""
	}
	files, err := rdb.Inspect(dir, names)
	switch {
	case err != nil:
		return fmt.Sprintf("its directory %s cannot be read (%v)", dir, err)
	case files.Dataset().Present:
		return "there is data in " + dir
	}
	return ""
}

var errNoPort = errors.New("it has no plaintext port")

func queryUsage(ctx context.Context, f unitFacts, unused []string) (usage, error) {
	if f.settings.ask.Port == 0 {
		return usage{}, errNoPort
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	c := redis.Dial(f.settings.ask, f.settings.password.Reveal())
	defer func() { _ = c.Close() }()
	names, err := c.OtherClients(ctx)
	if err != nil {
		return usage{}, err
	}
	names = slices.DeleteFunc(names, func(name string) bool {
		return slices.ContainsFunc(unused, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
	})
	u := usage{clients: len(names)}
	if f.sentinel {
		return u, nil
	}
	info, err := c.Observe(ctx)
	if err == nil && info.Loading {
		err = errors.New("it is loading data")
	}
	u.keys, u.replicas, u.replica = info.Keys, len(info.Replicas), info.Role == fleet.RoleReplica
	return u, err
}

// idInName is how much of its id a sentinel puts into the names of its connections
// (sentinel.c, sentinelSetClientName).
const idInName = 8

// classify classifies a unit without I/O. If in doubt, the unit counts as in use.
func classify(f unitFacts) Finding {
	out := Finding{Unit: f.unit.Name, Ports: f.settings.ports, Verdict: Leave, unit: f.unit}
	if !f.sentinel {
		out.dir, out.names = f.settings.dir, f.settings.names
	}
	if !f.unit.Running && (f.unit.Masked || !f.unit.Enabled) {
		out.Found = "it is not running and does not start at boot"
		return out
	}
	if f.unreadable != nil {
		out.Ports = standardPorts(f.sentinel)
		out.dir = ""
		return out.refuse(fmt.Sprintf("its configuration cannot be read (%v), so it may have data", f.unreadable))
	}
	if why := f.reasons(); len(why) > 0 {
		return out.refuse(strings.Join(why, ", "))
	}
	out.Verdict, out.Found = TakeOut, "it is unused (no keys, no clients, no data on disk)"
	if f.sentinel {
		if len(f.settings.myID) >= idInName {
			out.clients = "sentinel-" + f.settings.myID[:idInName] + "-"
		}
		out.Found = "it is unused (it monitors only the package's example master and has no clients)"
	}
	return out
}

// reasons returns the evidence that a unit is in use.
func (f unitFacts) reasons() (why []string) {
	add := func(is bool, format string, args ...any) {
		if is {
			why = append(why, fmt.Sprintf(format, args...))
		}
	}
	add(!packaged(f.unit.Fragment), "its unit %s does not belong to a package", f.unit.Fragment)
	add(f.data != "", "%s", f.data)
	add(f.askErr != nil, "it is running but cannot be checked for data (%v)", f.askErr)
	add(f.use.keys > 0, "it holds %s", text.Count(int(f.use.keys), "key"))
	add(f.use.clients > 0, "it has %s", text.Count(f.use.clients, "client"))
	add(f.use.replicas > 0, "it has %s", text.Count(f.use.replicas, "replica"))
	add(f.use.replica, "it is a replica of another server")
	return append(why, f.settings.watches...)
}

// packaged reports whether a unit file was installed by a package.
func packaged(fragment string) bool {
	return slices.ContainsFunc([]string{"/lib/systemd/system/", "/usr/lib/systemd/system/"}, func(dir string) bool {
		return strings.HasPrefix(fragment, dir)
	})
}

// standardPorts returns the ports to assume if the configuration is unreadable.
func standardPorts(sentinel bool) []int {
	if sentinel {
		return []int{26379}
	}
	return []int{6379}
}
