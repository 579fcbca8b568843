package devconsul_test

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/dcs/consul/consultest"
	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestServe checks the standalone server from start to shutdown.
func TestServe(t *testing.T) {
	t.Parallel()
	if err := devconsul.Serve(t.Context(), "127.0.0.1:no"); err == nil {
		t.Error("a wrong address is taken")
	}
	addr := consultest.FreeAddr(t)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- devconsul.Serve(ctx, addr) }()
	c := clients(addr)(t)
	waittest.NoError(t, waittest.Limit, func() error {
		_, err := c.Leader(t.Context())
		return err
	})
	put(t, c, "1")
	w := watch(t, addr)
	w.await(t, "1")
	cancel()
	if err := <-ended; err != nil {
		t.Errorf("it ended with %v", err)
	}
}

func request(t *testing.T, method, url, body string) *http.Request {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Error(err)
	}
	return req
}
