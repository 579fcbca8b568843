package templates

import (
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/text"
)

// want is an owned directive as a template must render it.
type want struct {
	name  string
	lines [][]string // the arguments of each line
}

func one(name string, args ...string) want { return want{name, [][]string{args}} }

// verify compares what a template rendered with what redfleet owns. The error
// names the directive, never its value.
func verify(file *redisconf.File, wants []want, owned func(string) bool) error {
	known := map[string]bool{}
	for _, w := range wants {
		known[w.name] = true
		if err := w.verify(file.Get(w.name)); err != nil {
			return err
		}
	}
	for _, name := range file.Names() {
		if owned(name) && !known[name] {
			return fmt.Errorf("it sets %q, which redfleet owns and does not use here; remove that line", name)
		}
	}
	return nil
}

func (w want) verify(found [][]string) error {
	if slices.EqualFunc(found, w.lines, slices.Equal[[]string]) {
		return nil
	}
	switch {
	case len(found) == 0:
		return fmt.Errorf("the line %q is missing; redfleet owns it, so restore it from the built-in template", w.name)
	case len(found) != len(w.lines):
		return fmt.Errorf("%q appears %s instead of %d; redfleet owns it, so write it as in the built-in template",
			w.name, text.Count(len(found), "time"), len(w.lines))
	default:
		return fmt.Errorf("%q differs from the value that redfleet sets; write it as in the built-in template", w.name)
	}
}

// redisOwned reports whether only redfleet may set a redis.conf directive; see
// fleet.OwnedDirective.
func redisOwned(name string) bool {
	first, _, _ := strings.Cut(name, " ") // "sentinel monitor" is Sentinel's
	_, owned := fleet.OwnedDirective(first)
	return owned
}

// sentinelOwned reports whether only redfleet may set a sentinel.conf directive.
func sentinelOwned(name string) bool { return slices.Contains(sentinelNames(), name) }

// sentinelNames returns the sentinel.conf directives that redfleet owns.
func sentinelNames() []string {
	return []string{
		"bind", "port", "protected-mode", "requirepass", "aclfile", "user", "include",
		"dir", "pidfile", "logfile", "daemonize", "supervised",
		"sentinel myid", "sentinel announce-ip", "sentinel announce-port",
		"sentinel resolve-hostnames", "sentinel announce-hostnames",
		"sentinel sentinel-user", "sentinel sentinel-pass", "sentinel deny-scripts-reconfig",
		"sentinel monitor", "sentinel auth-pass", "sentinel auth-user",
		"sentinel down-after-milliseconds", "sentinel failover-timeout", "sentinel parallel-syncs",
		"sentinel master-reboot-down-after-period",
		"sentinel known-replica", "sentinel known-sentinel",
		"sentinel current-epoch", "sentinel config-epoch", "sentinel leader-epoch",
	}
}

// Owned returns the directives that redfleet owns for an instance kind. Neither a spec nor a
// template override may set them. A trailing "*" matches any suffix.
func Owned(kind fleet.Kind) []string {
	if kind == fleet.KindSentinel {
		return sentinelNames()
	}
	return fleet.OwnedDirectives()
}

// MergeOwned returns a predicate for redisconf.Merge that selects the directives a render may
// overwrite: those that redfleet owns and, for redis.conf, those in config.
//
// It excludes state that the engine maintains after the first start: the role, ACL users,
// replica-priority (raised at run time, hazard S19), and Sentinel's ID, epochs and known instances
// (promises sentinel-owns-master, sentinel-state-kept). It also excludes directives that are never
// rendered, which preserves an operator's own lines.
func MergeOwned(kind fleet.Kind, config fleet.Directives) func(directive string) bool {
	owned := redisOwned
	if kind == fleet.KindSentinel {
		owned, config = sentinelOwned, nil
	}
	set := map[string]bool{}
	for name := range config {
		set[redisconf.Canonical(name)] = true
	}
	return func(directive string) bool {
		name := redisconf.Canonical(directive)
		return set[name] || owned(name) && !engineKeeps(name)
	}
}

func engineKeeps(name string) bool {
	switch name {
	case "replicaof", "replica-priority", "user", "loadmodule", "rename-command",
		"sentinel myid", "sentinel known-replica", "sentinel known-sentinel",
		"sentinel current-epoch", "sentinel config-epoch", "sentinel leader-epoch":
		return true
	}
	return name == "cluster-enabled" || strings.HasPrefix(name, "tls-")
}
