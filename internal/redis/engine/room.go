package engine

import (
	"context"
	"fmt"
	"strconv"

	"github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Empty returns the memory use in bytes of an empty server with config, which grows with the number
// of databases and clients. It runs a temporary server with the directives that v accepts.
func (e Engine) Empty(ctx context.Context, config fleet.Directives, v Verdict) (int64, error) {
	if e.Model != nil {
		return 0, nil // a model has no memory use
	}
	c := &validator{engine: e, probes: map[string]*probe{}}
	for _, name := range config.Names() {
		if !v.Refused(name) {
			c.addProbe(name, config[name])
		}
	}
	var used int64
	err := e.withProbeServer(ctx, configLines(c.pending), func(ctx context.Context, client *redis.Client) error {
		info, err := client.InfoMap(ctx, "memory").Result()
		if err != nil {
			return fmt.Errorf("INFO memory: %w", err)
		}
		used, err = strconv.ParseInt(info["Memory"]["used_memory"], 10, 64)
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("cannot measure the memory use of %s with these directives: %w", e, err)
	}
	return used, nil
}
