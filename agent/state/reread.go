package state

import (
	"bytes"
	"encoding/json"
	"path/filepath"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/safefile"
)

// Reread is for who reads what is remembered of an instance again and again. The file
// is read whole each time, so no change is missed; only the decoding of the same bytes is
// saved. T must hold no pointer. The zero value is ready to use, by one goroutine.
type Reread[T comparable] struct {
	content []byte
	value   T
}

// Instance gives what Store.Instance reads into a zero T.
func (r *Reread[T]) Instance(s *Store, id fleet.InstanceID) (T, error) {
	b, err := safefile.Read(filepath.Join(s.dir, instanceFile(id)))
	if err == nil && r.content != nil && bytes.Equal(b, r.content) {
		return r.value, nil
	}
	var v T
	if err != nil || json.Unmarshal(b, &v) != nil { // Store.Instance tells what that means
		var plain T
		_, err := s.Instance(id, &plain)
		return plain, err
	}
	r.content, r.value = b, v
	return v, nil
}
