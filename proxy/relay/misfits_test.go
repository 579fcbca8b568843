package relay_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/redfleet/redfleet/proxy/relay"
)

func TestSampleFindsSilentClientsThatAClusterWouldRefuse(t *testing.T) {
	t.Parallel()
	r := newRig(t, relay.Limits{})
	for name, command := range map[string]string{
		"worker": "BLPOP high low 0", "mover": "BLMOVE a b LEFT LEFT 0", "reader": "XREAD BLOCK 0 STREAMS s1 s2 $ $",
		"one-queue": "BLPOP jobs 0", "tagged": "BRPOP {q}1 {q}2 0",
	} {
		c := r.client()
		c.Want("CLIENT SETNAME "+name, "+OK")
		c.Send(command)
	}
	r.awaitBlocked(r.master, 5)
	for name, command := range map[string]string{
		"cache": "SELECT 1", "expiries": "PSUBSCRIBE __keyevent@0__:*", "chat": "SUBSCRIBE news",
	} {
		c := r.client()
		c.Want("CLIENT SETNAME "+name, "+OK")
		c.Do(command)
	}
	sample, ok := r.Sample(t.Context(), time.Millisecond, 1)
	if !ok || sample.Sessions.Count != 8 {
		t.Fatalf("%+v", sample.Sessions)
	}
	var got []string
	for _, m := range sample.Sessions.Misfits {
		got = append(got, fmt.Sprint(m.Client, ": ", m.What, " ", m.Keys))
	}
	slices.Sort(got)
	if want := []string{
		"cache: commands in database 1 []",
		"expiries: subscriptions to keyspace events []",
		"mover: BLMOVE with keys in several slots [a b]",
		"reader: XREAD with keys in several slots [s1 s2]",
		"worker: BLPOP with keys in several slots [high low]",
	}; !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
}
