package member

import (
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/ha/insync"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// The store has moved behind its address, and the connections to its old node stay silent.
func TestALostStoreCostsOneTimeout(t *testing.T) {
	const connections = 3
	var old sync.Map
	var moved atomic.Bool
	var silences atomic.Int32
	var opened, work sync.WaitGroup
	opened.Add(connections)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, isOld := old.Load(r.RemoteAddr); isOld {
			silences.Add(1)
			<-r.Context().Done()
		} else if !moved.Load() {
			old.Store(r.RemoteAddr, true)
			opened.Done()
			opened.Wait()
		}
		w.WriteHeader(http.StatusNotFound)
	}))
	defer server.Close()
	client, err := consul.New(consul.Options{Address: server.URL})
	errtest.Must(t, err)
	for range connections {
		work.Go(func() { _, _, _ = client.Get(t.Context(), "key") })
	}
	work.Wait()
	moved.Store(true)
	s := store{member: &Member{Consul: client, Key: "key"}, work: &work, replies: make(chan storeReply, 1)}
	for range 2 {
		s.busy = false
		s.request(t.Context(), insync.Record{}, insync.Record{})
		<-s.replies
	}
	if silences.Load() > 1 {
		t.Error("the retry used another connection to the lost node")
	}
}
