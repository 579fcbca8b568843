package consul_test

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul/devconsultest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// clients returns a factory for clients that are closed when their test ends.
func clients(addr string) func(t *testing.T) *consul.Client {
	return func(t *testing.T) *consul.Client { return devconsultest.Client(t, consul.Options{Address: addr}) }
}
