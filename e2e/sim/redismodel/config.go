package redismodel

import (
	"cmp"
	"errors"
	"maps"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
)

// normal converts a size to bytes, as CONFIG GET shows it.
func normal(v string) string {
	if n, isSize := redisconf.Size(v); isSize && !strings.HasPrefix(v, "0") {
		return strconv.FormatInt(n, 10)
	}
	return v
}

func size(v string) int64 {
	n, _ := redisconf.Size(v)
	return n
}

// bufferLimits is stored but not enforced.
const bufferLimits = "client-output-buffer-limit"

// mergeLimits replaces the limits of the client classes that changed names.
func mergeLimits(current, changed string) string {
	all := strings.Fields(current)
	for class := range slices.Chunk(strings.Fields(strings.ReplaceAll(changed, "replica", "slave")), 4) {
		if at := slices.Index(all, class[0]); at >= 0 {
			for i, word := range class {
				all[at+i] = normal(word)
			}
		}
	}
	return strings.Join(all, " ")
}

func secretName(name string) bool {
	return strings.Contains(name, "pass") || strings.Contains(name, "auth")
}

func (s *server) config(args []string) value {
	switch strings.ToUpper(args[0]) {
	case "GET":
		v := items()
		for _, pattern := range args[1:] {
			if old := redisconf.Canonical(pattern); old != pattern { // an alias is returned under its own name
				if text, known := s.set[old]; known {
					v.list = append(v.list, str(pattern), str(text))
				}
				continue
			}
			if !strings.ContainsAny(pattern, `*?[\`) {
				if text, known := s.set[pattern]; known {
					v.list = append(v.list, str(pattern), str(text))
				}
				continue
			}
			for _, name := range sortedKeys(s.set) {
				if match, err := path.Match(pattern, name); err == nil && match {
					v.list = append(v.list, str(name), str(s.set[name]))
				}
			}
		}
		return v
	case "SET":
		return s.configSet(args[1:])
	case "REWRITE":
		if err := s.rewrite(); err != nil {
			s.p.w.trace(s.p.name, "CONFIG REWRITE failed: %v", err)
			return fail("ERR Rewriting config file: " + reason(err))
		}
		return ok()
	case "RESETSTAT":
		s.stats = stats{}
		return ok()
	}
	return fail("ERR unknown subcommand '" + args[0] + "'. Try CONFIG HELP.")
}

// reason formats err like strerror.
func reason(err error) string {
	var no syscall.Errno
	if errors.As(err, &no) {
		text := no.Error()
		return strings.ToUpper(text[:1]) + text[1:]
	}
	if errors.Is(err, os.ErrNotExist) {
		return "No such file or directory"
	}
	return err.Error()
}

// immutable lists the directives that CONFIG SET rejects.
var immutable = []string{"daemonize", "supervised", "pidfile", "logfile", "databases", "appendfilename",
	"appenddirname", "enable-debug-command", "enable-protected-configs", "enable-module-command", "cluster-enabled", "cluster-config-file"}

func (s *server) configSet(args []string) value {
	if len(args) == 0 || len(args)%2 != 0 {
		return fail("ERR wrong number of arguments for 'config|set' command")
	}
	for i := 0; i < len(args); i += 2 {
		name := redisconf.Canonical(args[i])
		if _, known := s.set[name]; !known {
			return fail("ERR Unknown option or number of arguments for CONFIG SET - '" + args[i] + "'")
		}
		if name == "appendonly" && s.loading() {
			return fail(loadingError)
		}
		if slices.Contains(immutable, name) {
			return fail("ERR CONFIG SET failed (possibly related to argument '" + args[i] + "') - can't set immutable config")
		}
	}
	if err := s.relisten(args); err != nil {
		return fail("ERR CONFIG SET failed (possibly related to argument '" + args[0] + "') - " + err.Error())
	}
	for i := 0; i < len(args); i += 2 {
		name, v := redisconf.Canonical(args[i]), args[i+1]
		if !secretName(name) {
			v = normal(v)
		}
		before := s.set[name]
		s.set[name] = v
		switch {
		case name == bufferLimits:
			s.set[name] = mergeLimits(before, v)
		case name == "requirepass" && v != before:
			s.users[defaultUser].setPassword(v)
		case name == "appendonly" && v == "yes" && before != "yes":
			if err := s.startAOF(); err != nil {
				s.set[name] = before
				return fail("ERR CONFIG SET failed (possibly related to argument 'appendonly') - Unable to turn on AOF. Check server logs.")
			}
		case name == "appendonly" && v != "yes":
			s.stopAOF()
		}
	}
	return ok()
}

// rewrite implements CONFIG REWRITE. It updates lines in place and persists the role (hazard S15).
func (s *server) rewrite() error {
	c, err := readConf(&s.p.w.disk, s.conf.path)
	if err != nil {
		return err
	}
	if err := s.p.w.disk.writable(s.conf.path); err != nil {
		return err
	}
	for _, name := range sortedKeys(s.set) {
		s.rewriteOne(c, name)
	}
	if s.master == (fleet.Addr{}) || s.cluster != nil {
		c.file.Remove("replicaof")
	} else {
		c.file.Set("replicaof", s.master.Host, strconv.Itoa(s.master.Port))
	}
	s.users.rewrite(c.file)
	return s.p.w.disk.replace(s.conf.path, c.file.Bytes())
}

func (s *server) rewriteOne(c *conf, name string) {
	v := s.set[name]
	lines := c.file.Get(name)
	switch {
	case name == "dir":
	case name == "save":
		if joinSave(lines) != v && (len(lines) > 0 || v != serverDefaults[name]) {
			c.file.Set(name, strings.Fields(v)...)
			if v == "" {
				c.file.Set(name, "")
			}
		}
	case len(lines) == 0 && v == serverDefaults[name]:
	case name == bufferLimits:
		c.file.Remove(name)
		for class := range slices.Chunk(strings.Fields(v), 4) {
			c.file.Add(name, class...)
		}
	case name == "shutdown-on-sigterm":
		c.file.Set(name, strings.Fields(v)...)
	case len(lines) == 0:
		c.file.Set(name, v)
	case normal(strings.Join(lines[len(lines)-1], " ")) != v && strings.Join(lines[len(lines)-1], " ") != v:
		c.file.Set(name, v)
	}
}

// rewrite puts the users into a file. The default user is left out while it has no password.
func (users acl) rewrite(file *redisconf.File) {
	put := file.Set
	for _, name := range slices.Sorted(maps.Keys(users)) {
		if a := users[name]; name != defaultUser || !a.on || !a.nopass {
			put("user", a.line(name)...)
			put = file.Add
		}
	}
}

// relisten applies the pairs of a CONFIG SET that concern ports or certificates.
func (s *server) relisten(pairs []string) error {
	changed := map[string]string{}
	for pair := range slices.Chunk(pairs, 2) {
		if name := redisconf.Canonical(pair[0]); name == "port" || strings.HasPrefix(name, "tls-") {
			changed[name] = pair[1]
		}
	}
	if len(changed) == 0 {
		return nil
	}
	return s.p.configure(func(name string) string { return cmp.Or(changed[name], s.set[name]) })
}
