package redisconf

import (
	"fmt"
	"path"
	"strings"
)

// CheckDir rejects a directory in which the engine would not find its configuration. Since Redis
// 7.0 a path containing *, ? or [ is a glob. If it matches nothing, the server starts on port 6379
// without a password (loadServerConfig in config.c).
func CheckDir(dir string) error {
	if itself, err := path.Match(dir, dir); itself || err != nil || !strings.ContainsAny(dir, "*?[") {
		return nil
	}
	return fmt.Errorf("Redis would treat %q as a glob pattern and start without its redis.conf; choose a directory without [ ] and \\ in its path", dir)
}
