package keycopy

import (
	"testing"
	"time"
)

func TestCompareContents(t *testing.T) {
	t.Parallel()
	now := time.Now()
	past, later := now.UnixMilli()-1, now.Add(time.Hour).UnixMilli()
	type parts = map[string]part
	const ignored = "ignored"
	for name, tc := range map[string]struct {
		v, w    content
		expires int64
		want    string
	}{
		"a module's type":  {v: content{kind: "ReJSON-RL"}, w: content{kind: "ReJSON-RL"}, want: NotCompared},
		"two module types": {v: content{kind: "ReJSON-RL"}, w: content{kind: "TSDB-TYPE"}, want: OtherValue},
		"deleted":          {v: content{"set", parts{"": {value: 1}}}, w: content{kind: noKey}, expires: later, want: OtherValue},
		"expired between the reads": {v: content{"set", parts{"": {value: 1}}}, w: content{kind: noKey}, expires: past,
			want: ignored},
		"a field expired between the reads": {v: content{"hash", parts{"a": {value: 1}, "b": {value: 1, expires: past}}},
			w: content{"hash", parts{"a": {value: 1}}}},
		"the last field expired": {v: content{"hash", parts{"b": {value: 1, expires: past}}}, w: content{kind: noKey},
			want: ignored},
		"a field's expiry": {v: content{"hash", parts{"a": {value: 1}}}, w: content{"hash", parts{"a": {value: 1, expires: later}}},
			want: OtherValue},
		"an extra field": {v: content{"hash", parts{"a": {value: 1}}}, w: content{"hash", parts{"a": {value: 1}, "b": {value: 1}}},
			want: OtherValue},
		"only one version reports it": {v: content{"stream", parts{"a": {value: 1, optional: true}}}, w: content{"stream", parts{}}},
		"both versions report it": {v: content{"stream", parts{"a": {value: 1, optional: true}}},
			w: content{"stream", parts{"a": {value: 2, optional: true}}}, want: OtherValue},
	} {
		got, exists := mismatch{expires: tc.expires, how: OtherValue}.compare(tc.v.withoutExpiring(now), tc.w.withoutExpiring(now), now)
		if !exists {
			got = ignored
		}
		if got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

func TestDiffNamesWhatWasNotCompared(t *testing.T) {
	t.Parallel()
	var part, d Diff
	part.note(Key{Name: "a"}, "")
	part.note(Key{Name: "doc"}, NotCompared)
	d.Add(part)
	if want := `1 key is equal, 1 not compared: "doc" (its type cannot be compared)`; d.String() != want || d.Differing() != 0 {
		t.Errorf("got %s with %d differing, want %s", d, d.Differing(), want)
	}
}
