// Package consultest provides a conformance suite for the Consul behavior that redfleet relies on,
// and helpers that start a real Consul agent. The suite runs against both Consul and
// internal/dcs/devconsul.
package consultest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// Options describes the server under test.
type Options struct {
	// Address is the server's host:port, for plain HTTP requests.
	Address string
	// TTL is a session TTL that the server accepts.
	TTL time.Duration
	// Interval is the shortest check interval that the server accepts.
	Interval time.Duration
}

// Run runs all cases in parallel. newClient must return a client that is closed when the test ends.
// All clients must use the same server; the suite does not touch its other data.
//
// Session expiry takes 20 s on a real Consul and is tested separately by RunExpiry.
func Run(t *testing.T, newClient func(t *testing.T) *consul.Client, o Options) {
	t.Helper()
	groups := map[string]map[string]func(*testing.T, *env){
		"kv":       kvCases(),
		"txn":      txnCases(),
		"watch":    watchCases(),
		"session":  sessionCases(),
		"services": serviceCases(),
		"server":   serverCases(),
		"lease":    leaseCases(),
	}
	for group, cases := range groups {
		t.Run(group, func(t *testing.T) {
			// The largest transactions can occupy a server for seconds, and a lease waits only 2 s for its release.
			if group != "txn" {
				t.Parallel()
			}
			for name, run := range cases {
				t.Run(name, func(t *testing.T) {
					t.Parallel()
					run(t, newEnv(t, newClient, o))
				})
			}
		})
	}
}

// env holds the client and the unique names of one case.
type env struct {
	*consul.Client
	opts      Options
	newClient func(t *testing.T) *consul.Client
	// prefix is a key prefix that only this case uses.
	prefix string
	// name is unique to this case, for services.
	name string
}

func newEnv(t *testing.T, newClient func(t *testing.T) *consul.Client, o Options) *env {
	t.Helper()
	e := &env{Client: newClient(t), opts: o, newClient: newClient, name: "suite-" + uuid.NewString()}
	e.prefix = "redfleet/" + e.name + "/"
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		keys, err := e.Keys(ctx, e.prefix)
		if err != nil {
			t.Errorf("cleaning up: %v", err)
		}
		// Delete in batches, because some cases leave hundreds of keys.
		for some := range slices.Chunk(keys, consul.MaxTxnOps) {
			var ops []consul.Op
			for _, key := range some {
				ops = append(ops, consul.Delete(key))
			}
			if _, err := e.Txn(ctx, ops...); err != nil {
				t.Errorf("cleaning up: %v", err)
			}
		}
	})
	return e
}

func (e *env) key(name string) string { return e.prefix + name }

// write sets a key and returns its new index.
func (e *env) write(t *testing.T, key, value string) uint64 {
	t.Helper()
	res, err := e.Txn(t.Context(), consul.Set(key, []byte(value)))
	if err != nil {
		t.Fatalf("writing %s: %v", key, err)
	}
	return res[0].Index
}

// session creates a session that is destroyed when the test ends.
func (e *env) session(t *testing.T, lockDelay time.Duration) string {
	t.Helper()
	id, err := e.CreateSession(t.Context(), e.name, e.opts.TTL, lockDelay)
	if err != nil {
		t.Fatalf("creating a session: %v", err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), waittest.Limit)
		defer cancel()
		if err := e.DestroySession(ctx, id); err != nil {
			t.Errorf("cleaning up: %v", err)
		}
	})
	return id
}

// value returns the value of key, or "-" if the key is missing.
func (e *env) value(t *testing.T, key string) string {
	t.Helper()
	entry, found, err := e.Get(t.Context(), key)
	if err != nil {
		t.Fatalf("reading %s: %v", key, err)
	}
	if !found {
		return "-"
	}
	return string(entry.Value)
}

func (e *env) wantValue(t *testing.T, key, want string) {
	t.Helper()
	if got := e.value(t, key); got != want {
		t.Errorf("%s is %q, want %q", key, got, want)
	}
}

func repeat(text string, n int) []byte { return []byte(strings.Repeat(text, n)) }

func name(format string, args ...any) string { return fmt.Sprintf(format, args...) }
