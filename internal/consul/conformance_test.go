package consul_test

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/redfleet/redfleet/internal/consul"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// clients returns a factory for clients that are closed when their test ends.
func clients(addr string) func(t *testing.T) *consul.Client {
	return func(t *testing.T) *consul.Client {
		t.Helper()
		c, err := consul.New(consul.Options{Address: addr})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		return c
	}
}
