// Package records reads and writes a fleet's JSON records in Consul, checks their format, and
// assembles them into a fleet.State.
//
// It makes no decisions. The agent, coordinator and CLI all read through it, so they reject the
// same records with the same errors.
package records

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Errors for rejected records.
var (
	// ErrEmpty means the record is not written yet. Watched keys are created without a value
	// (hazard K4).
	ErrEmpty = errors.New("the record is empty")
	// ErrNewer means the record's format is too new for this version.
	ErrNewer = errors.New("the record was written by a newer redfleet")
	// ErrInvalid means the value is not a valid record for its key.
	ErrInvalid = errors.New("the record cannot be read")
)

// Encode returns a record as JSON. It requires the current Format, so no record is written without
// one.
func Encode(v any) ([]byte, error) {
	if err := checkOwnFormat(v); err != nil {
		return nil, err
	}
	b, err := json.Marshal(v)
	if err != nil {
		return nil, fmt.Errorf("encoding a %T: %w", v, err)
	}
	return b, nil
}

func checkOwnFormat(v any) error {
	if format, has := formatOf(reflect.ValueOf(v)); has && format != fleet.Format {
		return fmt.Errorf("encoding a %T: its format is %d, expected %d", v, format, fleet.Format)
	}
	return nil
}

// Decode parses the record at key. On failure it returns the zero T and ErrEmpty, ErrNewer or
// ErrInvalid, wrapped with the key. Unknown fields are ignored, so two versions can coexist during
// an upgrade.
//
// A record whose node or group differs from its key is ErrInvalid: it was copied manually, and
// following it would affect the wrong node.
func Decode[T any](key string, value []byte) (T, error) {
	var zero, v T
	if len(value) == 0 {
		return zero, fmt.Errorf("%s: %w", key, ErrEmpty)
	}
	err := unmarshal(value, &v)
	// A newer format takes precedence over a parse error.
	if format, has := formatOf(reflect.ValueOf(&v)); has && (err != nil || format != fleet.Format) {
		if err := checkFormat(key, value); err != nil {
			return zero, err
		}
	}
	if err != nil {
		return zero, fmt.Errorf("%s: %w: %w", key, ErrInvalid, err)
	}
	if name, named := ownName(any(&v)); named && name != fleet.Base(key) {
		return zero, fmt.Errorf("%s: %w: it is the record of %q", key, ErrInvalid, name)
	}
	return v, nil
}

func checkFormat(key string, value []byte) error {
	var head struct {
		Format int `json:"format"`
	}
	if err := json.Unmarshal(value, &head); err != nil {
		return fmt.Errorf("%s: %w: %w", key, ErrInvalid, err)
	}
	switch {
	case head.Format > fleet.Format:
		return fmt.Errorf("%s: %w: its format is %d, but this version reads up to %d; upgrade redfleet on this host",
			key, ErrNewer, head.Format, fleet.Format)
	case head.Format < 1:
		return fmt.Errorf("%s: %w: it has no format version", key, ErrInvalid)
	}
	return nil
}

// formatOf finds the Format field that every record but an Event has.
func formatOf(v reflect.Value) (int, bool) {
	for v.Kind() == reflect.Pointer && !v.IsNil() {
		v = v.Elem()
	}
	if v.Kind() != reflect.Struct {
		return 0, false
	}
	f := v.FieldByName("Format")
	if !f.IsValid() || f.Kind() != reflect.Int {
		return 0, false
	}
	return int(f.Int()), true
}

// ownName returns the name that must match the record's key.
func ownName(record any) (string, bool) {
	switch r := record.(type) {
	case *fleet.Goal:
		return r.Node, true
	case *fleet.Report:
		return r.Node, true
	case *fleet.Recovery:
		return r.Node, true
	case *fleet.Group:
		return r.Name, true
	case *fleet.Secret:
		return r.Group, true
	case *fleet.Route:
		return r.Group, true
	case *fleet.ProxyReport:
		return r.Name, true
	case *fleet.Operation:
		return r.ID, true
	}
	return "", false
}
