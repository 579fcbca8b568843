package redis

import (
	"slices"
	"testing"
)

func TestLoadedModules(t *testing.T) {
	got := loadedModules("# Modules\r\nmodule:name=vectorset,ver=1,api=1\r\nmodule:name=ReJSON,ver=80000,api=1\r\n" +
		"\r\n# search_version\r\nsearch_version:8.0.0\r\n")
	if !slices.Equal(got, []string{"ReJSON"}) {
		t.Errorf("got %q", got)
	}
}
