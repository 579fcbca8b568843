package insync

import (
	"reflect"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestFindNote(t *testing.T) {
	note := Note{RunID: "a", Record: Record{Version: 2, Set: map[string]string{"n1": "a"}}, Local: Local{Leaving: true}}
	user := note.User()
	if got := FindNote([]string{"default", user}); !reflect.DeepEqual(got, note) {
		t.Errorf("after another user: got %+v", got)
	}
	for name, want := range map[string]Note{user: note, user[:len(user)-4]: {}, user + "!": {}, notePrefix: {}, "app": {}} {
		if got := FindNote([]string{name, "shop"}); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
}

func TestConfirmed(t *testing.T) {
	n2, n3, outside := fleet.Addr{Host: "n2"}, fleet.Addr{Host: "n3"}, fleet.Addr{Host: "n4"}
	for name, suspend := range map[string]func(*Server){
		"demoted":            func(s *Server) { s.Master = false },
		"new replication ID": func(s *Server) { s.ReplID = "b" },
		"full sync":          func(s *Server) { s.FullSyncs++ },
		"member offline":     func(s *Server) { delete(s.Acknowledged, n3) },
		"empty barrier":      func(s *Server) { s.Note.Barrier.Replicas = nil },
		"no note":            func(s *Server) { s.Note = Note{} },
	} {
		master := Server{Master: true, ReplID: "a", Acknowledged: map[fleet.Addr]int64{n2: 20, n3: 30, outside: 10},
			Note: Note{Barrier: &Barrier{ReplID: "a", Replicas: map[string]fleet.Addr{"n2": n2, "n3": n3}}}}
		if offset, ok := Confirmed(master); offset != 20 || !ok {
			t.Fatalf("got %d, %t; want the lowest offset in the barrier", offset, ok)
		}
		suspend(&master)
		if offset, ok := Confirmed(master); ok {
			t.Errorf("%s: offset %d is confirmed", name, offset)
		}
	}
}
