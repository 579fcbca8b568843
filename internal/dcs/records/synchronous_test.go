package records

import (
	"encoding/json"
	"reflect"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func TestSynchronousRaisesTheFormat(t *testing.T) {
	t.Parallel()
	for _, byGroup := range []bool{false, true} {
		s, lower, rec := newTestStore(t), manyGroups(2), manyGroups(2)
		lower.Spec.Groups[0].Modules, rec.Spec.Groups[0].Modules = []string{"rejson"}, []string{"rejson"}
		rec.Spec.Groups[1].Durability = fleet.Synchronous
		rec.Spec = rec.Spec.WithDefaults()
		s.write(rec, byGroup)
		s.has(rec, 0)
		for flags, older := range map[uint64]bool{extendedFormat: true, fleet.Protocol: false} {
			key := fleet.KeysOf("shop").Lease()
			entries := append(s.entries(), consul.Entry{Key: key, Value: []byte("c1"), Session: "s", Flags: flags})
			stored, err := SpecOf("shop", entries)
			errtest.Must(t, err)
			_, err = stored.Change(lower, "r")
			errtest.Must(t, err)
			_, err = stored.Change(rec, "r")
			if problem := StateOf("shop", entries, time.Now()).Problems[key]; (err != nil) != older || (problem != "") != older {
				t.Errorf("a leader of format %d: the change returns %v, and the problem is %q", flags, err, problem)
			}
		}
		raised := s.storedFormat()
		if s.write(lower, byGroup); raised != synchronousFormat || s.storedFormat() != extendedFormat {
			t.Errorf("the format is %d with the level, and %d without it", raised, s.storedFormat())
		}
	}
}

func TestOlderProxiesSeeNoSynchronousServers(t *testing.T) {
	t.Parallel()
	for _, synchronous := range []bool{false, true} {
		route := fleet.Route{Format: fleet.Format, Group: "main", GroupID: "G", Servers: []fleet.Member{{Node: "n1"}}, Synchronous: synchronous}
		value, err := Encode(route)
		errtest.Must(t, err)
		if got, err := Decode[fleet.Route]("routes/main", value); err != nil || !reflect.DeepEqual(got, route) {
			t.Errorf("got %+v, %v; want %+v", got, err, route)
		}
		var older fleet.Route
		if errtest.Must(t, json.Unmarshal(value, &older)); (len(older.Servers) == 0) != synchronous {
			t.Errorf("synchronous %t: an older proxy reads %+v", synchronous, older)
		}
	}
}
