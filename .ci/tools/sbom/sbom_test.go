package main

import (
	"runtime/debug"
	"slices"
	"testing"
)

func TestLibraries(t *testing.T) {
	t.Parallel()
	shared := &debug.Module{Path: "example.com/b", Version: "v2.0.0+incompatible"}
	var got []string
	for _, c := range libraries([]*debug.BuildInfo{
		{GoVersion: "go1.26.8", Deps: []*debug.Module{shared, {Path: "example.com/a", Version: "v1.0.0"}}},
		{GoVersion: "go1.26.8", Deps: []*debug.Module{shared, {Path: "example.com/a", Version: "v1.1.0"},
			{Path: "example.com/own", Version: "v0.0.0", Replace: &debug.Module{Path: "../", Version: "(devel)"}},
			{Path: "example.com/c", Version: "v1.0.0", Replace: &debug.Module{Path: "example.com/fork", Version: "v1.0.1"}},
		}},
	}) {
		got = append(got, c.URL)
	}
	want := []string{"pkg:golang/example.com/a@v1.0.0", "pkg:golang/example.com/a@v1.1.0",
		"pkg:golang/example.com/b@v2.0.0%2Bincompatible", "pkg:golang/example.com/fork@v1.0.1", "pkg:golang/stdlib@1.26.8"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
