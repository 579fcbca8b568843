package admin

import (
	"time"
)

// Confirmation is part of every request that asks before it changes anything.
type Confirmation struct {
	Yes bool `flag:"yes" help:"skip the confirmation prompt"`
}

// Prompts reports whether the request is expected to need an answer.
func (c Confirmation) Prompts() bool { return !c.Yes }

// Waiting is part of every request that can return before its work is done.
type Waiting struct {
	Wait    bool          `flag:"wait" help:"wait for completion and show progress"`
	Timeout time.Duration `flag:"timeout" default:"15m" help:"maximum time to wait with --wait"`
}

// Validate returns a usage error unless the timeout is positive.
func (w Waiting) Validate() error {
	if w.Timeout <= 0 {
		return Usagef("--timeout is %s; it must be a positive duration, such as 2m", w.Timeout)
	}
	return nil
}

// Engines selects the local binaries that validate directives or load data.
type Engines struct {
	RedisServer  string `flag:"redis-server,local" help:"<PATH> of redis-server (default: agent.toml, then PATH)"`
	ValkeyServer string `flag:"valkey-server,local" help:"<PATH> of valkey-server (default: agent.toml, then PATH)"`
}
