package metrics

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func scrape(t *testing.T, h http.Handler) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil))
	return w
}

func TestABadSampleCostsNoOther(t *testing.T) {
	w := scrape(t, Handler(func(_ context.Context, s Samples) {
		s = s.With("fleet", "shop")
		s.With("group", "a\"\n\xff").Flag("on", "Whether.", true)
		s.Flag("on", "Whether.", false)
		s.Flag("on", "Whether.", true)
		s.Gauge("", "No name.", 1)
		s.Counter("done_total", "How many.", 3)
	}))
	want := `# HELP done_total How many.
# TYPE done_total counter
done_total{fleet="shop"} 3
# HELP on Whether.
# TYPE on gauge
on{fleet="shop"} 0
on{fleet="shop",group="a\"\n` + "\uFFFD" + `"} 1
`
	if diff := cmp.Diff(want, w.Body.String()); diff != "" {
		t.Error(diff)
	}
}

func TestScrapesAtOnceAreBounded(t *testing.T) {
	began, end := make(chan struct{}, maxScrapes+1), make(chan struct{})
	h := Handler(func(context.Context, Samples) { began <- struct{}{}; <-end })
	var scrapes sync.WaitGroup
	for range maxScrapes {
		scrapes.Go(func() { scrape(t, h) })
		<-began
	}
	if w := scrape(t, h); w.Code != http.StatusServiceUnavailable {
		t.Errorf("one more got %d", w.Code)
	}
	close(end)
	scrapes.Wait()
	if w := scrape(t, h); w.Code != http.StatusOK {
		t.Errorf("one after them got %d", w.Code)
	}
}
