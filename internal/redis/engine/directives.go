package engine

import (
	"context"
	"fmt"
	"maps"
	"strings"

	"github.com/redis/go-redis/v9"
)

// Directives returns the lowercase names that the engine accepts in redis.conf, including old
// aliases. Hidden settings, meant for the engine's own tests, are included only if listed in named.
// It runs a temporary server for at most 5 s.
func (e Engine) Directives(ctx context.Context, named ...string) (map[string]bool, error) {
	known := map[string]bool{}
	err := e.withProbeServer(ctx, nil, func(ctx context.Context, client *redis.Client) error {
		all, err := client.ConfigGet(ctx, "*").Result()
		if err != nil {
			return fmt.Errorf("CONFIG GET *: %w", err)
		}
		for name := range all {
			known[strings.ToLower(name)] = true
		}
		var asked []*redis.MapStringStringCmd
		_, err = client.Pipelined(ctx, func(p redis.Pipeliner) error {
			for _, name := range named {
				if !known[name] && !strings.ContainsAny(name, "*?[\\") {
					asked = append(asked, p.ConfigGet(ctx, name))
				}
			}
			return nil
		})
		for _, a := range asked {
			for name := range a.Val() {
				known[strings.ToLower(name)] = true
			}
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("query %s (%s) for its directives: %w", e, e.Server, err)
	}
	for _, name := range unlisted() {
		known[name] = true
	}
	return known, nil
}

// unlisted returns the directives that CONFIG GET omits. They are taken from
// loadServerConfigFromString in Redis 7.0's src/config.c: the special cases outside the config
// table, and deprecated_configs, which are accepted and ignored.
func unlisted() []string {
	return []string{
		"include", "loadmodule", "rename-command", "user",
		"list-max-ziplist-entries", "list-max-ziplist-value", "lua-replicate-commands",
	}
}

// Defaults returns the engine's default values by directive name. It runs a temporary server and
// omits the directives set for that server (probeLines).
func (e Engine) Defaults(ctx context.Context) (map[string]string, error) {
	if e.ModelDefaults != nil {
		return e.ModelDefaults()
	}
	out := map[string]string{}
	if e.Model != nil {
		return out, nil // this model has no defaults
	}
	err := e.withProbeServer(ctx, nil, func(ctx context.Context, client *redis.Client) error {
		all, err := client.ConfigGet(ctx, "*").Result()
		if err != nil {
			return fmt.Errorf("CONFIG GET *: %w", err)
		}
		maps.Copy(out, all)
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("query %s (%s) for its defaults: %w", e, e.Server, err)
	}
	for _, line := range probeLines() {
		name, _, _ := strings.Cut(line, " ")
		delete(out, name)
	}
	return out, nil
}
