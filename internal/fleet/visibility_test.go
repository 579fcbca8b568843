package fleet

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

const otherGroup = "zz-marker"

// fillWithMarker sets every string, list and map that v contains to the other group's name.
func fillWithMarker(v reflect.Value) {
	switch v.Kind() { //nolint:exhaustive // other kinds hold no text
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

// markedFields lists the fields of a struct that contain the marker.
func markedFields(t *testing.T, record any) (names []string) {
	t.Helper()
	v := reflect.Indirect(reflect.ValueOf(record))
	for i := range v.NumField() {
		text, err := json.Marshal(v.Field(i).Interface())
		errtest.Must(t, err)
		if strings.Contains(string(text), otherGroup) {
			names = append(names, v.Type().Field(i).Name)
		}
	}
	return names
}

// TestGroupViewCopiesOnlyListedFields marks every text field of the shared records, including fields that are added later.
func TestGroupViewCopiesOnlyListedFields(t *testing.T) {
	t.Parallel()
	keys, request := KeysOf("shop"), marked[Operation]()
	request.Groups = []string{"main", otherGroup}
	spec := marked[SpecRecord]()
	spec.Spec.Groups = append(spec.Spec.Groups, GroupSpec{Name: "main", Nodes: []string{"n1"}, Service: "main"})
	state := State{Spec: &spec, Control: new(marked[Control]()), Groups: marked[map[string]Group](), Operations: map[string]Operation{"1": request},
		Goals: map[string]Goal{"n1": marked[Goal]()}, Reports: map[string]ReportRecord{"n1": {Report: marked[Report]()}},
		Problems: map[string]string{keys.Spec(): otherGroup, keys.Group(otherGroup): otherGroup}}
	view := state.Parts().GroupView(keys, "main", "c1")
	visible := func(kind EventKind, groups string, sharedWhy bool) Event {
		event := marked[Event]()
		event.Kind, event.Group, event.SharedWhy = kind, groups, sharedWhy
		v, _ := event.VisibleTo("main")
		return v
	}
	for name, c := range map[string]struct {
		record any
		want   string
	}{
		"excerpt":                  {view, "Spec Control Nodes Requests"},
		"spec record":              {view.Spec, "Spec"},
		"spec":                     {view.Spec.Spec, "Fleet"},
		"control":                  {view.Control, "FleetID Recipient"},
		"goal":                     {view.Nodes["n1"].Goal, "FleetID Node Drained"},
		"report":                   {view.Nodes["n1"].Report, "Node Agent Boot MachineID Address Hostname HTTP FleetID Problem Code Zone HTTPSIssuer Modules Labels Engines OtherEngines Keys DeletedBinary Beside"},
		"request":                  {view.Operations[0], "ID Kind By Code Parent Node With To Favored Agreed Force Ask Rotation Rollout Part Phase Paused"},
		"rotation":                 {view.Operations[0].Rotation, "Without Recipient Machines"},
		"event of one group":       {visible("", "main", false), "Who Node What Why Code Outage Move Marks"},
		"event of an operation":    {visible("", "main", true), "Who Node What Code Outage"},
		"event of two groups":      {visible("", "main,"+otherGroup, false), "Who Node Outage"},
		"event of another group":   {visible("", otherGroup, false), ""},
		"event of an unknown kind": {visible("new", "main", false), ""},
		"audit entry":              {visible(EventAudit, "main", false).Audit, "ID Who From Via Witness Verb"},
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
