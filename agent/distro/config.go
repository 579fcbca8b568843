package distro

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// settings is a unit's parsed engine configuration.
type settings struct {
	// ask is the address to query. Its port is 0 without plaintext TCP.
	ask      fleet.Addr
	ports    []int
	password secret.Password
	dir      string
	names    rdb.Names
	// watches describes what a sentinel monitors beyond the packaged example.
	watches []string
	// myID is a sentinel's ID, which appears in its client names.
	myID string
	// file is the configuration's path, and lines are all directives in order.
	file  string
	lines []redisconf.Directive
}

// readSettings parses the file named in argv, its includes and the command-line options. As in the
// engine, later values win.
func readSettings(argv []string, sentinel bool) (settings, error) {
	var lines []redisconf.Directive
	rest := argv[min(1, len(argv)):]
	file := ""
	if len(rest) > 0 && !strings.HasPrefix(rest[0], "-") {
		var err error
		if lines, err = readFile(rest[0]); err != nil {
			return settings{}, err
		}
		file, rest = rest[0], rest[1:]
	}
	for i := 0; i < len(rest); i++ {
		name, ok := strings.CutPrefix(rest[i], "--")
		if !ok {
			continue
		}
		d := redisconf.Directive{Name: redisconf.Canonical(name)}
		for i+1 < len(rest) && !strings.HasPrefix(rest[i+1], "--") {
			i++
			d.Args = append(d.Args, rest[i])
		}
		lines = append(lines, d)
	}
	s, err := settle(lines, sentinel)
	s.file, s.lines = file, lines
	return s, err
}

func readFile(path string) ([]redisconf.Directive, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	f, err := redisconf.Parse(b)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if f, err = (redisconf.Includes{Glob: filepath.Glob, Read: os.ReadFile}).Expand(f, path); err != nil {
		return nil, err
	}
	return f.Directives(), nil
}

var errRequirepass = errors.New("its requirepass cannot be used to log in")

func settle(lines []redisconf.Directive, sentinel bool) (s settings, err error) {
	s = settings{ask: fleet.Addr{Host: "127.0.0.1", Port: 6379}, names: rdb.DefaultNames(), dir: "/"}
	if sentinel {
		s.ask.Port = 26379
	}
	tls := 0
	for _, d := range lines {
		first := ""
		if len(d.Args) > 0 {
			first = d.Args[0]
		}
		switch d.Name {
		case "port":
			s.ask.Port, _ = strconv.Atoi(first)
		case "tls-port":
			tls, _ = strconv.Atoi(first)
		case "bind":
			s.ask.Host = dialHost(first)
		case "requirepass":
			var bad error
			s.password, bad = secret.NewPassword(first)
			if bad != nil && first != "" { // keep parsing the rest; "" means no password
				err = fmt.Errorf("%w: %w", errRequirepass, bad)
			}
		case "dir":
			s.dir = filepath.Join("/", first) // systemd's default working directory
		case "dbfilename":
			s.names.RDB = first
		case "appenddirname":
			s.names.AOFDir = first
		case "sentinel myid":
			s.myID = first
		case "appendfilename":
			s.names.AOF = first
		default:
			s.watch(d)
		}
	}
	s.ports = slices.DeleteFunc([]int{s.ask.Port, tls}, func(p int) bool { return p == 0 })
	return s, err
}

// watch records directives that no packaged file has: a remote master, replicas and peers.
func (s *settings) watch(d redisconf.Directive) {
	switch {
	case d.Name == "sentinel monitor" && len(d.Args) > 2 && d.Args[1] != "127.0.0.1":
		s.watches = append(s.watches, fmt.Sprintf("it monitors %s at %s:%s", d.Args[0], d.Args[1], d.Args[2]))
	case slices.Contains([]string{"sentinel known-replica", "sentinel known-sentinel"}, d.Name) && len(d.Args) > 2:
		s.watches = append(s.watches, fmt.Sprintf("it lists the peer %s:%s", d.Args[1], d.Args[2]))
	}
}

// dialHost returns the host to dial for a bind value, ignoring the "-" of an optional address.
func dialHost(bind string) string {
	switch host := strings.TrimPrefix(bind, "-"); host {
	case "", "*", "0.0.0.0":
		return "127.0.0.1"
	case "::", "::*":
		return "::1"
	default:
		return host
	}
}
