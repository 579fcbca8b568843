package devconsul_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/consul/consultest"
	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul/devconsultest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

const ttl = 10 * time.Second

func fileBackend(t *testing.T) devconsul.Backend {
	return devconsul.FileBackend(filepath.Join(t.TempDir(), "state"))
}

func TestFileBackend(t *testing.T) {
	t.Parallel()
	// With the race detector, compressing a full store can take longer than a request's timeout in real time.
	devconsultest.RunBackend(t, fileBackend, synctest.Test)
}

// onVirtualTime runs a test against a durable server.
func onVirtualTime(t *testing.T, test func(*testing.T, *devconsultest.FaultyBackend, *devconsul.Server, *consul.Client)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := &devconsultest.FaultyBackend{Backend: fileBackend(t)}
		s, c := devconsultest.Open(t, b, devconsul.Options{})
		test(t, b, s, c)
	})
}

func newSession(t *testing.T, c *consul.Client) string {
	t.Helper()
	id, err := c.CreateSession(t.Context(), "test", ttl, 0)
	errtest.Must(t, err)
	return id
}

func expectSession(t *testing.T, c *consul.Client, id string, want bool) {
	t.Helper()
	if _, found, err := c.ReadSession(t.Context(), id); found != want || err != nil {
		t.Fatalf("the session exists: %v, want %v; error %v", found, want, err)
	}
}

func TestExpiryOnADurableServer(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, _ *devconsultest.FaultyBackend, _ *devconsul.Server, c *consul.Client) {
		consultest.RunExpiry(t, func(*testing.T) *consul.Client { return c }, consultest.Options{TTL: ttl})
	})
}

func TestOpenRestartsTTLs(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, b *devconsultest.FaultyBackend, s *devconsul.Server, c *consul.Client) {
		id := newSession(t, c)
		s.Close()
		time.Sleep(time.Hour)
		_, c = devconsultest.Open(t, b, devconsul.Options{})
		time.Sleep(2*ttl - time.Second)
		expectSession(t, c, id, true)
		time.Sleep(2 * time.Second)
		expectSession(t, c, id, false)
	})
}

func TestAnOutageEndsOnlySessionsThatNobodyRenews(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, b *devconsultest.FaultyBackend, _ *devconsul.Server, c *consul.Client) {
		idle, renewed := newSession(t, c), newSession(t, c)
		b.SetFaults(devconsultest.BackendFaults{FailLoad: true, FailSave: true})
		for range 10 {
			time.Sleep(ttl + time.Millisecond)
			if err := c.RenewSession(t.Context(), renewed); !errors.Is(err, consul.ErrUnavailable) {
				t.Fatalf("renewing during the outage: %v", err)
			}
		}
		b.SetFaults(devconsultest.BackendFaults{})
		time.Sleep(2 * time.Second)
		_, c = devconsultest.Open(t, b, devconsul.Options{})
		expectSession(t, c, idle, false)
		expectSession(t, c, renewed, true)
	})
}

func TestAHangingSaveIsInvisibleAndTimesOut(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, b *devconsultest.FaultyBackend, _ *devconsul.Server, c *consul.Client) {
		b.SetFaults(devconsultest.BackendFaults{Hang: true})
		began, results := time.Now(), make(chan error)
		for i := range 3 {
			go func() {
				_, err := c.Txn(t.Context(), consul.Set("k", []byte{byte(i)}))
				results <- err
			}()
		}
		synctest.Wait()
		if _, found, err := c.Get(t.Context(), "k"); found || err != nil || time.Since(began) > 0 {
			t.Errorf("a read during the save: found %v after %v, error %v", found, time.Since(began), err)
		}
		for range 3 {
			if err := <-results; !errors.Is(err, consul.ErrUnavailable) || !strings.Contains(err.Error(), "No cluster leader") {
				t.Errorf("after %v: %v", time.Since(began), err)
			}
		}
	})
}

func TestAnEarlierServerStopsReadingAfterASecond(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, b *devconsultest.FaultyBackend, old *devconsul.Server, c *consul.Client) {
		var failed atomic.Bool
		watcher := devconsultest.Client(t, consul.Options{Address: "consul", Transport: old.Transport(), AnyServer: true,
			OnError: func(string, error) { failed.Store(true) }})
		go func() { _ = watcher.WatchKey(t.Context(), "k", func(consul.Entry, bool) {}) }()
		devconsultest.Open(t, b, devconsul.Options{})
		time.Sleep(time.Second)
		if _, _, err := c.Get(t.Context(), "k"); !errors.Is(err, consul.ErrUnavailable) {
			t.Errorf("a consistent read: %v", err)
		}
		if synctest.Wait(); !failed.Load() {
			t.Error("the watch is still open")
		}
	})
}

// TestLeaseAcrossATakeover checks that a holder that can reach only the earlier server stops before the new server
// gives the lease to another (promise fenced-leader).
func TestLeaseAcrossATakeover(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, b *devconsultest.FaultyBackend, _ *devconsul.Server, old *consul.Client) {
		var holds atomic.Bool
		go func() {
			_ = old.Lease("lease", "c1", ttl, 1).Run(t.Context(), func(term context.Context, _ *consul.Held) error {
				holds.Store(true)
				<-term.Done()
				holds.Store(false)
				return nil
			})
		}()
		if time.Sleep(time.Minute); !holds.Load() {
			t.Fatal("c1 does not hold the lease")
		}
		_, c := devconsultest.Open(t, b, devconsul.Options{})
		err := c.Lease("lease", "c2", ttl, 1).Run(t.Context(), func(context.Context, *consul.Held) error {
			if holds.Load() {
				return errors.New("both hold the lease")
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}

func TestOpenRestartsChecksAndSavesNoResults(t *testing.T) {
	t.Parallel()
	var healthy atomic.Bool
	target := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !healthy.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer target.Close()
	b, o := &devconsultest.FaultyBackend{Backend: fileBackend(t)}, devconsul.Options{MinInterval: time.Millisecond}
	s, c := devconsultest.Open(t, b, o)
	check := &consul.Check{HTTP: target.URL, Interval: 10 * time.Millisecond}
	errtest.Must(t, c.Register(t.Context(), consul.Service{ID: "a", Name: "a", Check: check}))
	s.Close()
	_, c = devconsultest.Open(t, b, o)
	saves := b.Saves()
	for _, want := range []bool{true, false} {
		healthy.Store(want)
		for began := time.Now(); ; time.Sleep(5 * time.Millisecond) {
			found, err := c.Services(t.Context(), "a")
			if err != nil || len(found) != 1 || time.Since(began) > 20*time.Second {
				t.Fatalf("got %+v, want passing=%v; error %v", found, want, err)
			}
			if found[0].Passing == want {
				break
			}
		}
	}
	if n := b.Saves() - saves; n != 0 {
		t.Errorf("%d saves for check results", n)
	}
}

func TestChecksReuseAConnectionOrAreSkipped(t *testing.T) {
	t.Parallel()
	requests := make(chan *http.Request)
	target := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		select {
		case requests <- r:
		case <-r.Context().Done():
		}
	}))
	t.Cleanup(target.Close)
	skip := func(url string) bool { return strings.HasSuffix(url, "/skipped") }
	_, c := devconsultest.Open(t, fileBackend(t), devconsul.Options{MinInterval: time.Millisecond, SkipCheck: skip})
	for _, name := range []string{"skipped", "run"} {
		check := &consul.Check{HTTP: target.URL + "/" + name, Interval: 10 * time.Millisecond, Timeout: time.Minute}
		errtest.Must(t, c.Register(t.Context(), consul.Service{ID: name, Name: name, Check: check}))
	}
	first := <-requests
	for range 5 {
		if r := <-requests; r.URL.Path != "/run" || r.RemoteAddr != first.RemoteAddr {
			t.Fatalf("a request for %s came from %s, and the first from %s", r.URL, r.RemoteAddr, first.RemoteAddr)
		}
	}
}

// relabelled is a Backend whose version also changes without a save, as a Secret's does when it gets a label.
type relabelled struct {
	devconsul.Backend
	label int
}

func (r *relabelled) Load(ctx context.Context) ([]byte, string, error) {
	data, version, err := r.Backend.Load(ctx)
	return data, fmt.Sprint(r.label, " ", version), err
}

func (r *relabelled) Save(ctx context.Context, data []byte, version string) (string, error) {
	version, current := strings.CutPrefix(version, fmt.Sprint(r.label, " "))
	if !current {
		return "", devconsul.ErrConflict
	}
	next, err := r.Backend.Save(ctx, data, version)
	return fmt.Sprint(r.label, " ", next), err
}

func TestOutsideEdits(t *testing.T) {
	t.Parallel()
	for _, edit := range []string{"relabelled", "deleted", "restored"} {
		t.Run(edit, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "state")
			b := &relabelled{Backend: devconsul.FileBackend(path)}
			_, c := devconsultest.Open(t, b, devconsul.Options{})
			older, _, err := b.Load(t.Context())
			newSession(t, c)
			want := consul.ErrUnavailable
			switch edit {
			case "relabelled":
				b.label, want = 1, nil
			case "deleted":
				err = errors.Join(err, os.Remove(path))
			case "restored":
				err = errors.Join(err, os.WriteFile(path, older, 0o600))
			}
			errtest.Must(t, err)
			if _, err := c.Txn(t.Context(), consul.Set("k", nil)); !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
		})
	}
}

func TestOpenLeavesAnUnreadableBlobAlone(t *testing.T) {
	t.Parallel()
	b := fileBackend(t)
	devconsultest.Open(t, b, devconsul.Options{})
	valid, _, err := b.Load(t.Context())
	var newer bytes.Buffer
	w := gzip.NewWriter(&newer)
	w.Comment = "redfleet-store 2"
	errtest.Must(t, errors.Join(err, w.Close()))
	for message, data := range map[string][]byte{
		"invalid header": []byte("not a saved state"), "unexpected EOF": valid[:len(valid)-4], "upgrade redfleet": newer.Bytes(),
	} {
		b := &devconsultest.FaultyBackend{Backend: fileBackend(t)}
		if _, err := b.Backend.Save(t.Context(), data, ""); err != nil {
			t.Fatal(err)
		}
		if _, err := devconsul.Open(t.Context(), b, devconsul.Options{}); err == nil || !strings.Contains(err.Error(), message) || b.Saves() > 0 {
			t.Errorf("got %v after %d saves, want %q", err, b.Saves(), message)
		}
	}
}
