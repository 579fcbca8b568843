package redisconf

import (
	"fmt"
	"path"
	"strings"
)

// CheckFolder refuses a folder in which the engine would not find its configuration. From Redis 7.0 on
// a path with one of * ? [ is a pattern, and where that matches nothing the server starts all the
// same: on port 6379, without a password (loadServerConfig in config.c).
func CheckFolder(dir string) error {
	if itself, err := path.Match(dir, dir); itself || err != nil || !strings.ContainsAny(dir, "*?[") {
		return nil
	}
	return fmt.Errorf("Redis takes %q for a pattern, finds no redis.conf by it, and would start without one; choose a folder without [ ] and \\ in its path", dir)
}
