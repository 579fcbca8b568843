package fleet

import (
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// withOnly returns a spec in which only one key is set.
func withOnly(key specKey) (g GroupSpec) {
	fillWithMarker(key.in(&g))
	return g
}

func TestEverySpecKeyHasAClass(t *testing.T) {
	t.Parallel()
	known := []KeyClass{FixedKeys, InitialKeys, ShapeKeys, SizeKeys, SettingsKeys, TLSKeys, UserKeys, PolicyKeys,
		BackupKeys, CertificateKeys, DriftKeys, SiteKeys}
	for _, key := range specKeys {
		classes := slices.DeleteFunc(slices.Clone(key.classes), func(c KeyClass) bool { return c == DelegatedKeys })
		if len(classes) == 0 || slices.ContainsFunc(classes, func(c KeyClass) bool { return !slices.Contains(known, c) }) {
			t.Errorf("%s has the classes %q; give it a class tag, as KeyClass describes", key.name, key.classes)
		}
		for _, class := range known {
			copied := GroupSpec{}.WithKeysOf(withOnly(key), class)
			if reflect.DeepEqual(copied, withOnly(key)) != slices.Contains(key.classes, class) {
				t.Errorf("%s has the classes %q, but copying class %s gives %+v", key.name, key.classes, class, copied)
			}
		}
	}
}

// TestComparisonsCoverTheirClass fails for a key whose change would never be applied. A new shape key needs a field in
// Monitor.
func TestComparisonsCoverTheirClass(t *testing.T) {
	t.Parallel()
	for _, key := range specKeys {
		cluster := GroupSpec{Topology: Cluster}
		resized := withOnly(key)
		resized.Topology = Cluster
		if same := cluster.SameSize(resized); same == slices.Contains(key.classes, SizeKeys) {
			t.Errorf("SameSize returns %t for a change of %s", same, key.name)
		}
		reshapes := slices.Contains(key.classes, ShapeKeys) && !slices.Contains(key.classes, InitialKeys)
		if same := (GroupSpec{}).SameShape(withOnly(key)); same == reshapes {
			t.Errorf("SameShape returns %t for a change of %s", same, key.name)
		}
	}
}

func TestMonitorSurvivesASpec(t *testing.T) {
	t.Parallel()
	all := marked[Monitor]()
	all.Change = 0 // not a setting
	for _, m := range []Monitor{all, {}} {
		if g := (GroupSpec{}).WithMonitor(m); g.Monitor() != m || g.OnCrash == "" {
			t.Errorf("%+v gives on_crash %q and %+v", m, g.OnCrash, g.Monitor())
		}
	}
}

// TestNewSpecFieldsHaveAProtocol fails for a stored field that 0.6.0 would silently erase.
func TestNewSpecFieldsHaveAProtocol(t *testing.T) {
	t.Parallel()
	released := strings.Fields(string(errtest.Value(os.ReadFile("testdata/spec-fields-0.6.0.txt"))))
	paths := jsonPaths("", reflect.TypeFor[SpecRecord]())
	for _, path := range released {
		if !slices.Contains(paths, path) {
			t.Errorf("the stored field %s is no longer read", path)
		}
	}
	for _, path := range paths {
		gated := slices.ContainsFunc(specKeys, func(key specKey) bool {
			return strings.HasPrefix(path+".", ".spec.groups."+key.name+".") &&
				withOnly(key).NewerKey(OldestProtocol) == key.name && withOnly(key).NewerKey(Protocol) == ""
		})
		if gated == slices.Contains(released, path) {
			t.Errorf("%s: exactly the fields that 0.6.0 lacks need a protocol tag, as KeyClass describes", path)
		}
	}
}

func jsonPaths(prefix string, t reflect.Type) (paths []string) {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice || t.Kind() == reflect.Map {
		t = t.Elem()
	}
	if t.Kind() == reflect.Struct {
		for _, f := range reflect.VisibleFields(t) {
			if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" && name != "-" {
				paths = append(paths, jsonPaths(prefix+"."+name, f.Type)...)
			}
		}
	}
	if len(paths) == 0 {
		return []string{prefix}
	}
	return paths
}
