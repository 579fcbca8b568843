package fleet

import (
	"cmp"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// KeyClass says how a change of a spec key takes effect. Each field of GroupSpec lists its classes in a `class` tag.
// The fields of a nested table inherit that tag unless they have their own.
//
// A key that the daemons of 0.6.0 do not know also has a `protocol` tag, with the Protocol that added it.
type KeyClass string

// The classes of spec keys.
const (
	// FixedKeys cannot change while the group is serving.
	FixedKeys KeyClass = "fixed"
	// InitialKeys are used only to create the group.
	InitialKeys KeyClass = "initial"
	// ShapeKeys are the topology, the members, the service name and the keys that Monitor passes to the agents.
	ShapeKeys KeyClass = "shape"
	// SizeKeys are the nodes and the shard, replica and instance counts of a cluster.
	SizeKeys KeyClass = "size"
	// SettingsKeys are the server settings and the engine.
	SettingsKeys KeyClass = "settings"
	// TLSKeys and UserKeys each have their own operation.
	TLSKeys  KeyClass = "tls"
	UserKeys KeyClass = "users"
	// PolicyKeys need no operation, because the leader reads them directly from the spec. Neither do the next four
	// classes, which a plan describes separately.
	PolicyKeys      KeyClass = "policy"
	BackupKeys      KeyClass = "backup"
	CertificateKeys KeyClass = "certificates"
	DriftKeys       KeyClass = "drift"
	SiteKeys        KeyClass = "site"
	// DelegatedKeys may be changed by the admin of one group. They also have one of the classes above.
	DelegatedKeys KeyClass = "delegated"
)

// specKey is a field of GroupSpec or of one of its nested tables.
type specKey struct {
	// name is the stored name, such as "sentinel.quorum".
	name     string
	index    []int
	classes  []KeyClass
	protocol int
}

// specKeys holds the parsed tags of GroupSpec.
var specKeys = keysIn(reflect.TypeFor[GroupSpec](), specKey{})

func keysIn(t reflect.Type, table specKey) (keys []specKey) {
	for i := range t.NumField() {
		f := t.Field(i)
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		protocol, _ := strconv.Atoi(f.Tag.Get("protocol")) // 0 without the tag
		key := specKey{name: strings.TrimPrefix(table.name+"."+name, "."),
			index: slices.Concat(table.index, f.Index), protocol: cmp.Or(protocol, table.protocol)}
		for class := range strings.FieldsFuncSeq(f.Tag.Get("class"), isListSeparator) {
			key.classes = append(key.classes, KeyClass(class))
		}
		if key.classes == nil {
			key.classes = table.classes
		}
		if f.Type.Kind() == reflect.Struct {
			keys = append(keys, keysIn(f.Type, key)...)
		} else {
			keys = append(keys, key)
		}
	}
	return keys
}

// in returns the key's field in g.
func (k *specKey) in(g *GroupSpec) reflect.Value {
	return reflect.ValueOf(g).Elem().FieldByIndex(k.index)
}

// WithKeysOf returns g with other's values for all keys of the given classes.
func (g GroupSpec) WithKeysOf(other GroupSpec, classes ...KeyClass) GroupSpec {
	for _, class := range classes {
		for i := range specKeys {
			if key := &specKeys[i]; slices.Contains(key.classes, class) {
				key.in(&g).Set(key.in(&other))
			}
		}
	}
	return g
}

// WithKeysOutsideGoalsOf returns g with other's values for the keys that cannot be read back from goals.
func (g GroupSpec) WithKeysOutsideGoalsOf(other GroupSpec) GroupSpec {
	return g.WithKeysOf(other, InitialKeys, UserKeys, PolicyKeys, BackupKeys, CertificateKeys)
}

// WithShapeOf returns g with the ShapeKeys of other.
func (g GroupSpec) WithShapeOf(other GroupSpec) GroupSpec { return g.WithKeysOf(other, ShapeKeys) }

// WithSizeOf returns g with the SizeKeys of other.
func (g GroupSpec) WithSizeOf(other GroupSpec) GroupSpec { return g.WithKeysOf(other, SizeKeys) }

// WithSettingsOf returns g with the SettingsKeys of other.
func (g GroupSpec) WithSettingsOf(other GroupSpec) GroupSpec {
	return g.WithKeysOf(other, SettingsKeys)
}

// WithTLSOf returns g with the TLSKeys of other.
func (g GroupSpec) WithTLSOf(other GroupSpec) GroupSpec { return g.WithKeysOf(other, TLSKeys) }

// WithUsersOf returns g with the UserKeys of other.
func (g GroupSpec) WithUsersOf(other GroupSpec) GroupSpec { return g.WithKeysOf(other, UserKeys) }

// WithPoliciesOf returns g with the PolicyKeys of other.
func (g GroupSpec) WithPoliciesOf(other GroupSpec) GroupSpec { return g.WithKeysOf(other, PolicyKeys) }

// NewerKey returns the first key that g sets and that a daemon of the given protocol does not know, or "".
func (g GroupSpec) NewerKey(protocol int) string {
	for i := range specKeys {
		if key := &specKeys[i]; key.protocol > protocol && !key.in(&g).IsZero() {
			return key.name
		}
	}
	return ""
}
