package state

import (
	"bytes"
	"encoding/json"
	"path/filepath"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/safefile"
)

// Reread caches an instance's decoded state for repeated reads. It reads the file every time and
// skips decoding if the bytes are unchanged. T must contain no pointers. The zero value is ready to
// use. It is not safe for concurrent use.
type Reread[T comparable] struct {
	content []byte
	value   T
}

// Instance is like calling Store.Instance with a zero T.
func (r *Reread[T]) Instance(s *Store, id fleet.InstanceID) (T, error) {
	b, err := safefile.Read(filepath.Join(s.dir, instanceFile(id)))
	if err == nil && r.content != nil && bytes.Equal(b, r.content) {
		return r.value, nil
	}
	var v T
	if err != nil || json.Unmarshal(b, &v) != nil { // let Store.Instance interpret the error
		var plain T
		_, err := s.Instance(id, &plain)
		return plain, err
	}
	r.content, r.value = b, v
	return v, nil
}
