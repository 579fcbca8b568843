package agent

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/redfleet/redfleet/agent/distro"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/templates"
)

const (
	// surveyInterval is the interval between surveys of the distribution's units. surveyIdleInterval applies
	// if the last survey found nothing.
	surveyInterval     = 5 * time.Second
	surveyIdleInterval = 30 * time.Second
	surveyTimeout      = 15 * time.Second
)

// unmanagedInstances caches the instances found under the distribution's units, which are reported for
// `redfleet adopt`. It is safe for concurrent use.
type unmanagedInstances struct {
	mu    sync.Mutex
	found []fleet.Unmanaged
	// shared lists the shared sentinels that still monitor the goal's groups.
	shared []fleet.Addr

	// probing serializes surveys and preflight, which would mistake a survey's connection for a
	// client.
	probing sync.Mutex
}

func (i *unmanagedInstances) set(found []fleet.Unmanaged) (changed bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	changed = !reflect.DeepEqual(i.found, found)
	i.found = found
	return changed
}

// notAdopted returns the instances that goal has not adopted, and updates i.shared.
func (i *unmanagedInstances) notAdopted(goal *fleet.Goal) []fleet.Unmanaged {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.shared = nil
	if goal != nil {
		for _, g := range goal.Instances {
			for _, m := range g.Shared.Watching() {
				i.shared = append(i.shared, m.Addr)
			}
		}
	}
	return distro.Reported(i.found, goal)
}

func (i *unmanagedInstances) isShared(addr fleet.Addr) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return slices.Contains(i.shared, addr)
}

// survey inspects the distribution's units periodically until ctx is canceled. It does nothing
// without systemd.
func (a *agent) survey(ctx context.Context) error {
	if a.outside.Units == nil {
		return nil
	}
	engines := &engineCache{find: a.engines.FindByName, defaults: map[string]map[string]string{},
		verdicts: map[string]engine.Verdict{}}
	surveyor := distro.Surveyor{
		Units: a.outside.Units, Network: redis.Network{Dialer: a.outside.Network},
		Host: a.cfg.Address, Bind: a.cfg.Bind, DataDir: a.cfg.DataDir, Digest: a.key.Digest, Shared: a.unmanaged.isShared,
		Hostname: a.cfg.AnnounceHostname, ModulesDir: a.cfg.ModulesDir,
		Defaults: engines.Defaults, Seeds: engines.Seeds, Judge: engines.Judge, Seal: stableSealer(a.key),
	}
	complained := ""
	for {
		found, err := a.surveyOnce(ctx, surveyor)
		if message := errorText(err); message != complained && ctx.Err() == nil {
			complained = message
			if err != nil {
				a.log.WithError(err).Warn("cannot inspect the distribution's units")
			}
		}
		if err == nil && a.unmanaged.set(found) {
			a.updates.wakeUp()
		}
		pause := surveyIdleInterval
		if len(found) > 0 {
			pause = surveyInterval
		}
		if ctxtime.Sleep(ctx, pause) != nil {
			return nil
		}
	}
}

func (a *agent) surveyOnce(ctx context.Context, surveyor distro.Surveyor) ([]fleet.Unmanaged, error) {
	a.unmanaged.probing.Lock()
	defer a.unmanaged.probing.Unlock()
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	return surveyor.Survey(ctx)
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// engineCache caches engine queries, because each starts a temporary server.
type engineCache struct {
	find     func(ctx context.Context, name string) (engine.Engine, error)
	defaults map[string]map[string]string
	verdicts map[string]engine.Verdict
}

// Defaults returns an engine's default settings.
func (e *engineCache) Defaults(ctx context.Context, name string) (map[string]string, error) {
	if e.defaults[name] != nil {
		return e.defaults[name], nil
	}
	eng, err := e.find(ctx, name)
	if err != nil {
		return nil, err
	}
	d, err := eng.Defaults(ctx)
	if err == nil {
		e.defaults[name] = d
	}
	return d, err
}

// Seeds returns the values of redfleet's template as normalized by the engine.
func (e *engineCache) Seeds(ctx context.Context, name string) (map[string]string, error) {
	seeds, err := templates.Seeds(name)
	if err != nil {
		return nil, err
	}
	config := fleet.Directives{}
	for directive, value := range seeds {
		config[directive] = []string{value}
	}
	v, err := e.Judge(ctx, name, config)
	out := map[string]string{}
	for directive, value := range seeds {
		if s, takes := v.Settings[directive]; takes {
			directive, value = s.Name, s.Value
		}
		out[directive] = value // a value that the engine rejects matches nothing
	}
	return out, err
}

// Judge validates config with the named engine.
func (e *engineCache) Judge(ctx context.Context, name string, config fleet.Directives) (engine.Verdict, error) {
	key := name + fmt.Sprint(config) // fmt sorts map keys
	if v, known := e.verdicts[key]; known {
		return v, nil
	}
	eng, err := e.find(ctx, name)
	if err != nil {
		return engine.Verdict{}, err
	}
	v, err := eng.Validate(ctx, config)
	if err != nil {
		return engine.Verdict{}, err
	}
	e.verdicts[key] = v[0]
	return v[0], nil
}

// stableSealer returns a function that encrypts for key, and repeats its earlier results so that an unchanged survey
// gives an unchanged report.
func stableSealer(key secret.Key) func(secret.Password) (string, error) {
	known := map[string]string{}
	return func(p secret.Password) (_ string, err error) {
		digest := key.Digest(p)
		if known[digest] == "" {
			known[digest], err = secret.Encrypt(key.Recipient(), p)
		}
		return known[digest], err
	}
}
