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

// Watcher finds and caches the instances. It is safe for concurrent use.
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

func (s *Watcher) set(found []fleet.Unmanaged) (changed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	changed = !reflect.DeepEqual(s.found, found)
	s.found = found
	return changed
}

// NotAdopted returns the instances that goal has not adopted, and updates s.shared.
func (s *Watcher) NotAdopted(goal *fleet.Goal) []fleet.Unmanaged {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.shared = nil
	if goal != nil {
		for _, g := range goal.Instances {
			for _, m := range g.Shared.Watching() {
				s.shared = append(s.shared, m.Addr)
			}
		}
	}
	return Reported(s.found, goal)
}

func (s *Watcher) isShared(addr fleet.Addr) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Contains(s.shared, addr)
}

// Run inspects the distribution's units periodically until ctx is canceled. It does nothing
// without systemd.
func (s *Watcher) Run(ctx context.Context) error {
	if s.Units == nil {
		return nil
	}
	engines := &engineCache{find: s.FindEngine, defaults: map[string]map[string]string{},
		verdicts: map[string]engine.Verdict{}}
	surveyor := Surveyor{
		Units: s.Units, Network: s.Network,
		Host: s.Config.Address, Bind: s.Config.Bind, DataDir: s.Config.DataDir, Digest: s.Key.Digest, Shared: s.isShared,
		Hostname: s.Config.AnnounceHostname, ModulesDir: s.Config.ModulesDir,
		Defaults: engines.Defaults, Seeds: engines.Seeds, Validate: engines.Validate, Seal: stableSealer(s.Key),
	}
	complained := ""
	for {
		found, err := s.surveyOnce(ctx, surveyor)
		if message := errorText(err); message != complained && ctx.Err() == nil {
			complained = message
			if err != nil {
				s.Log.WithError(err).Warn("cannot inspect the distribution's units")
			}
		}
		if err == nil && s.set(found) {
			s.Wake()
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

func (s *Watcher) surveyOnce(ctx context.Context, surveyor Surveyor) ([]fleet.Unmanaged, error) {
	defer s.Pause()()
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	return surveyor.Survey(ctx)
}

// Pause waits for a running survey, and prevents others until resume is called.
func (s *Watcher) Pause() (resume func()) {
	s.probing.Lock()
	return s.probing.Unlock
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
