//go:build e2e

package maintain

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"strings"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/admin/deploy"
	"github.com/redfleet/redfleet/e2e/harness/writetest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

const (
	queueGroup = "jobs"
	writePause = 50 * time.Millisecond
	// pauseLimit bounds the time in which a group acknowledges no write through any proxy. The host may be busy.
	pauseLimit = 15 * time.Second
)

// load writes to every group through every proxy. In the job queue, each client also takes jobs.
type load struct {
	*site
	clients map[string]*goredis.Client
	writers map[string]*writetest.Writer
}

func (s *site) startLoad(deployed deploy.Result) load {
	s.t.Helper()
	l := load{s, map[string]*goredis.Client{}, map[string]*writetest.Writer{}}
	for _, g := range deployed.Groups {
		var config *tls.Config
		if g.TLS {
			config = &tls.Config{RootCAs: x509.NewCertPool()}
			config.RootCAs.AppendCertsFromPEM([]byte(s.must(". shop/env; redfleet tls ca")))
		}
		password := strings.TrimSpace(s.must(". shop/env; redfleet credentials show " + g.Name))
		var writes []writetest.Func
		for _, proxy := range g.Proxies {
			c := goredis.NewClient(&goredis.Options{Addr: proxy.String(), Password: password, Dialer: s.Dialer(config)})
			s.t.Cleanup(func() { _ = c.Close() })
			l.clients[g.Name] = c
			if g.Name == queueGroup {
				writes = append(writes, addAndTakeJob(c))
			} else {
				writes = append(writes, writetest.Set(c))
			}
		}
		l.writers[g.Name] = writetest.Start(s.t, writetest.Unique(), writePause, writes...)
	}
	l.checkServing()
	return l
}

func addAndTakeJob(c *goredis.Client) writetest.Func {
	return func(ctx context.Context, w *writetest.Write) error {
		ctx = context.WithoutCancel(ctx)
		_ = c.LMove(ctx, "waiting", "taken", "RIGHT", "LEFT").Err() // the job is in one of the lists either way
		return c.LPush(ctx, "waiting", w.Key).Err()
	}
}

// checkServing waits until every group has acknowledged more writes.
func (l load) checkServing() {
	l.t.Helper()
	for _, w := range l.writers {
		w.WaitMoreWithin(l.t, pauseLimit, 20)
	}
}

// stop checks that no group has paused for long, and returns the number of acknowledged writes that are missing.
func (l load) stop() (lost int) {
	l.t.Helper()
	l.checkServing()
	for group, w := range l.writers {
		acknowledged, c := w.Stop().Acknowledged, l.clients[group]
		var missing writetest.Writes
		if group == queueGroup {
			missing = acknowledged.NotIn(append(errtest.Value(c.LRange(l.ctx, "waiting", 0, -1).Result()),
				errtest.Value(c.LRange(l.ctx, "taken", 0, -1).Result())...))
		} else {
			missing = errtest.Value(acknowledged.Missing(l.ctx, c))
		}
		l.t.Logf("%s: %d writes acknowledged, %d lost, longest pause %.1f s",
			group, len(acknowledged), len(missing), acknowledged.Gap().Seconds())
		if len(missing) > 0 || acknowledged.Gap() > pauseLimit {
			l.t.Errorf("group %s should lose nothing, and pause for at most %s", group, pauseLimit)
		}
		lost += len(missing)
	}
	return lost
}
