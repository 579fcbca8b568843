package main

import (
	"testing"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestWatchShowsEventsFromASlowClock(t *testing.T) {
	p := eventPrinter{keys: fleet.KeysOf("shop")}
	var entries []consul.Entry
	for _, id := range []string{"01MAY7KN9ZAQMH77FQ56GQFDA2", "01MAY7KN9ZAQMH77FQ56GQFDA1"} {
		entries = append(entries, consul.Entry{Key: p.keys.Event(id), Value: []byte(`{"what":"` + id + `"}`)})
		if got := p.fresh(entries); len(got) != 1 || got[0].What != id {
			t.Errorf("after event %s was written, the watch shows %+v", id, got)
		}
	}
}
