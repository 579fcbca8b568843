// Package enginetest finds the engine that tests run on.
package enginetest

import (
	"errors"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine"
)

// Installed returns the engine behind redis-server in PATH. .ci/engines substitutes other versions
// and Valkey there.
func Installed(t testing.TB) engine.Engine {
	t.Helper()
	e, err := engine.Find(t.Context(), fleet.EngineRedis, "")
	if errors.Is(err, engine.ErrOther) {
		e, err = engine.Find(t.Context(), fleet.EngineValkey, "redis-server")
	}
	if err != nil {
		t.Fatalf("these tests need redis-server in PATH: %v", err)
	}
	return e
}
