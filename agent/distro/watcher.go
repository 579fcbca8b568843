package distro

import (
	"context"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

const (
	// surveyInterval is the interval between surveys of the distribution's units. surveyIdleInterval applies
	// if the last survey found nothing.
	surveyInterval     = 5 * time.Second
	surveyIdleInterval = 30 * time.Second
	surveyTimeout      = 15 * time.Second
)

// Watcher finds and caches the instances that redfleet does not manage. It is safe for concurrent use.
type Watcher struct {
	Config specfile.AgentConfig
	Key    secret.Key
	// Units is nil without systemd.
	Units      Units
	Network    redis.Network
	FindEngine func(ctx context.Context, name string) (engine.Engine, error)
	Log        logrus.FieldLogger
	// Wake is called when the result has changed.
	Wake func()

	mu    sync.Mutex
	found []fleet.Unmanaged
	// shared lists the shared sentinels that still monitor the goal's groups.
	shared []fleet.Addr

	// probing serializes surveys and preflight, which would mistake a survey's connection for a
	// client.
	probing sync.Mutex
}

func (w *Watcher) set(found []fleet.Unmanaged) (changed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	changed = !reflect.DeepEqual(w.found, found)
	w.found = found
	return changed
}

// NotAdopted returns the instances that goal has not adopted, and updates w.shared.
func (w *Watcher) NotAdopted(goal *fleet.Goal) []fleet.Unmanaged {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.shared = nil
	if goal != nil {
		for _, g := range goal.Instances {
			for _, m := range g.Shared.Watching() {
				w.shared = append(w.shared, m.Addr)
			}
		}
	}
	return reportable(w.found, goal)
}

func (w *Watcher) isShared(addr fleet.Addr) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Contains(w.shared, addr)
}

// Run inspects the distribution's units periodically until ctx is canceled. It does nothing
// without systemd.
func (w *Watcher) Run(ctx context.Context) error {
	if w.Units == nil {
		return nil
	}
	engines := &engineCache{find: w.FindEngine, defaults: map[string]map[string]string{},
		verdicts: map[string]engine.Verdict{}}
	s := surveyor{
		Units: w.Units, Network: w.Network,
		Host: w.Config.Address, Bind: w.Config.Bind, DataDir: w.Config.DataDir, Digest: w.Key.Digest, Shared: w.isShared,
		Hostname: w.Config.AnnounceHostname, ModulesDir: w.Config.ModulesDir,
		Defaults: engines.Defaults, Seeds: engines.Seeds, Validate: engines.Validate, Seal: stableSealer(w.Key),
	}
	complained := ""
	for {
		found, err := w.surveyOnce(ctx, s)
		if message := errorText(err); message != complained && ctx.Err() == nil {
			complained = message
			if err != nil {
				w.Log.WithError(err).Warn("cannot inspect the distribution's units")
			}
		}
		if err == nil && w.set(found) {
			w.Wake()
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

func (w *Watcher) surveyOnce(ctx context.Context, s surveyor) ([]fleet.Unmanaged, error) {
	defer w.Pause()()
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	return s.Survey(ctx)
}

// Pause waits for a running survey, and prevents others until resume is called.
func (w *Watcher) Pause() (resume func()) {
	w.probing.Lock()
	return w.probing.Unlock
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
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
