package fleet

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

const otherGroup = "zz-marker"

// fillWithMarker sets every text that v contains to the other group's name, and every number and flag to a nonzero value.
func fillWithMarker(v reflect.Value) {
	switch v.Kind() { //nolint:exhaustive // the records have no other kinds
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int, reflect.Int64:
		v.SetInt(7)
	case reflect.Uint64:
		v.SetUint(7)
	case reflect.String:
		v.SetString(otherGroup)
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fillWithMarker(v.Elem())
	case reflect.Slice:
		if v.Type() == reflect.TypeFor[json.RawMessage]() {
			v.SetBytes([]byte(`"` + otherGroup + `"`))
			return
		}
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fillWithMarker(v.Index(0))
	case reflect.Map:
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		fillWithMarker(key)
		fillWithMarker(value)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Field(i).CanSet() {
				fillWithMarker(v.Field(i))
			}
		}
	}
}

func marked[T any]() (v T) {
	fillWithMarker(reflect.ValueOf(&v).Elem())
	return v
}

// markedFields lists the fields of a struct that contain the marker, except those tagged viewAlways.
func markedFields(t *testing.T, record any) (names []string) {
	t.Helper()
	v := reflect.Indirect(reflect.ValueOf(record))
	for i := range v.NumField() {
		text, err := json.Marshal(v.Field(i).Interface())
		errtest.Must(t, err)
		if strings.Contains(string(text), otherGroup) && v.Type().Field(i).Tag.Get("view") != viewAlways {
			names = append(names, v.Type().Field(i).Name)
		}
	}
	return names
}

func TestEverySharedFieldHasAViewTag(t *testing.T) {
	t.Parallel()
	for record, tags := range viewTags {
		for i, tag := range tags {
			field := record.Field(i)
			switch {
			case !slices.Contains([]string{viewAlways, viewOwn, viewNested, viewFiltered, viewNever}, tag):
				t.Errorf("%s.%s needs a view tag: may a token for one group read it?", record.Name(), field.Name)
			case tag == viewNested && viewTags[field.Type] == nil:
				t.Errorf("%s is missing from viewTags", field.Type)
			}
		}
	}
}

func TestGroupSeesTheVersionOfAnAgent(t *testing.T) {
	t.Parallel()
	want := Report{Node: "n1", Version: "0.7.0", Protocol: Protocol}
	if diff := cmp.Diff(want, want.visibleTo("main", Adoption{})); diff != "" {
		t.Error(diff)
	}
}

// TestGroupViewHidesOtherGroupsAndSecrets marks every field of the shared records, including those that are added later.
func TestGroupViewHidesOtherGroupsAndSecrets(t *testing.T) {
	t.Parallel()
	keys, request := KeysOf("shop"), marked[Operation]()
	request.Groups = []string{"main", otherGroup}
	spec := marked[SpecRecord]()
	spec.Spec.Groups = append(spec.Spec.Groups, GroupSpec{Name: "main", Nodes: []string{"n1"}, Service: "main"})
	state := State{Spec: &spec, Control: new(marked[Control]()), Groups: marked[map[string]Group](), Operations: map[string]Operation{"1": request},
		Goals: map[string]Goal{"n1": marked[Goal]()}, Reports: map[string]ReportRecord{"n1": {Report: marked[Report]()}},
		Problems: map[string]string{keys.Spec(): otherGroup, keys.Group(otherGroup): otherGroup}}
	view := state.Parts().GroupView(keys, "main", "c1")
	request.Groups = []string{"main"}
	own := request.visibleTo("main", nil)
	visible := func(kind EventKind, groups string, sharedWhy bool) Event {
		event := marked[Event]()
		event.Audit.Read = false
		event.Kind, event.Group, event.SharedWhy = kind, groups, sharedWhy
		v, _ := event.VisibleTo("main")
		return v
	}
	for _, hidden := range []Event{visible("", otherGroup, false), visible("new", "main", false)} {
		if !reflect.ValueOf(hidden).IsZero() {
			t.Errorf("an event of another group or of an unknown kind exposes %+v", hidden)
		}
	}
	for name, c := range map[string]struct {
		record any
		want   string
	}{
		"excerpt":                 {view, "Spec Control Nodes Operations"},
		"spec record":             {view.Spec, "Spec"},
		"spec":                    {view.Spec.Spec, "Fleet"},
		"control":                 {view.Control, ""},
		"goal":                    {view.Nodes["n1"].Goal, ""},
		"report":                  {view.Nodes["n1"].Report, ""},
		"operation of two groups": {view.Operations[0], "Rotation"},
		"its rotation":            {view.Operations[0].Rotation, ""},
		"operation of one group":  {own, "Cluster Site Resync Certify Rotation Waits Outcome Result"},
		"its own rotation":        {own.Rotation, "User"},
		"its certificates":        {own.Certify, "Add Revoke"},
		"event of one group":      {visible("", "main", false), "What Why Code Alert Move Marks"},
		"event of an operation":   {visible("", "main", true), "What Code"},
		"event of two groups":     {visible("", "main,"+otherGroup, false), ""},
		"audit entry":             {visible(EventAudit, "main", false).Audit, ""},
	} {
		if got := strings.Join(markedFields(t, c.record), " "); got != c.want {
			t.Errorf("%s exposes %q, want %q", name, got, c.want)
		}
	}
}

func TestGroupSeesItsOwnLinesOfAnApply(t *testing.T) {
	t.Parallel()
	at := time.Unix(1, 0)
	all := Audit{At: at, Who: "Ann", Name: "apply", Args: []string{"--settings=main-b"}, Groups: []string{"main", "main-b"}, Plan: "1f",
		Changes: []string{"main: config.timeout: 1 → 2", "main-b: user payroll is added", "(3 more)"}}
	own := Audit{At: at, Who: "Ann", Name: "apply", Args: []string{}, Groups: []string{"main"}, Operations: []string{}, Changes: all.Changes[:1]}
	got, _ := all.Event().VisibleTo("main")
	if diff := cmp.Diff(own.Event(), got); diff != "" {
		t.Error(diff)
	}
}

func TestGroupSeesOnlyItsOwnRestore(t *testing.T) {
	t.Parallel()
	own := Operation{ID: "1", Kind: OperationRestore, Into: "main", Phase: OperationRunning}
	state := State{Operations: map[string]Operation{"1": own, "2": {ID: "2", Kind: OperationImport, Into: otherGroup}}}
	if diff := cmp.Diff([]Operation{own}, state.Parts().GroupView(KeysOf("shop"), "main", "c1").Operations); diff != "" {
		t.Error(diff)
	}
}
