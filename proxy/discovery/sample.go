package discovery

import (
	"context"
	"time"

	"github.com/redfleet/redfleet/internal/ha/traffic"
	"github.com/redfleet/redfleet/internal/redis"
)

// sampleLifetime is how long a sample stays on the server.
const sampleLifetime = 5 * time.Second

// answerSampleRequest samples the relay's clients in the background, and leaves the result on the server that delivered
// the request. Only the current password is accepted, because the result names clients and keys.
func (w *Watcher) answerSampleRequest(ctx context.Context, request redis.Hold) {
	server, password := w.registeredAt, w.password
	if password == "" || !w.verifyNotice(request, time.Now(), []string{redis.SamplePassword(password)}) {
		return
	}
	w.tasks.Go(func() {
		sample, ok := w.relay.Sample(ctx, traffic.ProxyWindow, request.Sample)
		if !ok {
			return
		}
		ctx, cancel := context.WithTimeout(ctx, w.timeout(sampleLifetime))
		defer cancel()
		withdraw, err := w.network().LeaveSample(ctx, server, password, request.At, sample)
		defer withdraw()
		if err != nil {
			w.Log.WithError(err).Warn("cannot answer redfleet clients")
			return
		}
		<-ctx.Done()
	})
}
