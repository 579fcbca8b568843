package redisconf

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// LimitsClients reports whether a server with this configuration closes ordinary connections that buffer too much.
// A limit of 1 GB or more counts as none: that is the engine's own for queries.
func LimitsClients(config fleet.Directives) bool {
	low := func(limit string) bool {
		size, _ := Size(limit)
		return size > 0 && size < 1<<30 || strings.HasSuffix(limit, "%") && limit != "0%"
	}
	for name, lines := range config {
		for _, line := range lines {
			words, _ := Split(line) // the spec was validated
			var limits []string
			switch Canonical(name) {
			case "maxmemory-clients", "client-query-buffer-limit":
				limits = words
			case "client-output-buffer-limit":
				for class := range slices.Chunk(words, 4) {
					if len(class) == 4 && strings.EqualFold(class[0], "normal") {
						limits = class[1:3]
					}
				}
			}
			if slices.ContainsFunc(limits, low) {
				return true
			}
		}
	}
	return false
}

// CheckDir rejects a directory in which the engine would not find its configuration. Since Redis
// 7.0 a path containing *, ? or [ is a glob. If it matches nothing, the server starts on port 6379
// without a password (loadServerConfig in config.c).
func CheckDir(dir string) error {
	if itself, err := path.Match(dir, dir); itself || err != nil || !strings.ContainsAny(dir, "*?[") {
		return nil
	}
	return fmt.Errorf("Redis would treat %q as a glob pattern and start without its redis.conf; choose a directory without [ ] and \\ in its path", dir)
}
