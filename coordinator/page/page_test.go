package page

import (
	"io/fs"
	"net/http"
	"net/http/httptest"
	"path"
	"regexp"
	"strings"
	"testing"
)

func ask(t *testing.T, method, path, etag string) *httptest.ResponseRecorder {
	t.Helper()
	r, w := httptest.NewRequestWithContext(t.Context(), method, path, nil), httptest.NewRecorder()
	r.Header.Set("If-None-Match", etag)
	Handler().ServeHTTP(w, r)
	if h := w.Header(); !strings.Contains(h.Get("Content-Security-Policy"), "frame-ancestors 'none'") || h.Get("X-Content-Type-Options") != "nosniff" {
		t.Errorf("%s %s has the headers %v", method, path, h)
	}
	return w
}

// TestEachFile checks that every file has a content type and a unique ETag, and uses no HTML
// injection APIs or absolute URLs.
func TestEachFile(t *testing.T) {
	forbidden := regexp.MustCompile(`innerHTML|outerHTML|insertAdjacentHTML|document\.write|document\.cookie|localStorage|https?://[^w]|(from ['"]|src=|href=|url\(|fetch\()["'\x60]?/`)
	tags := map[string]string{}
	err := fs.WalkDir(files, "files", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		path := strings.TrimPrefix(name, "files")
		got := ask(t, http.MethodGet, path, "")
		tag := got.Header().Get("ETag")
		if got.Code != http.StatusOK || got.Header().Get("Content-Type") == "" || tags[tag] != "" {
			t.Errorf("%s: %d %v", path, got.Code, got.Header())
		}
		tags[tag] = path
		if again := ask(t, http.MethodGet, path, tag); again.Code != http.StatusNotModified {
			t.Errorf("%s with its tag: %d", path, again.Code)
		}
		if found := forbidden.FindString(got.Body.String()); found != "" {
			t.Errorf("%s has %q", path, found)
		}
		return nil
	})
	if index := tags[ask(t, http.MethodGet, "/", "").Header().Get("ETag")]; err != nil || index != "/index.html" {
		t.Errorf("/ is %q; %v", index, err)
	}
}

func TestStyleSheetsAreCombined(t *testing.T) {
	got := ask(t, http.MethodGet, "/page.css", "")
	for _, name := range []string{"/css/base.css", "/css/topology.css"} {
		if !strings.Contains(got.Body.String(), ask(t, http.MethodGet, name, "").Body.String()) {
			t.Errorf("page.css lacks %s", name)
		}
	}
}

// TestEveryScriptIsLoadedAtOnce checks that no view needs a later request for its code, which would fail while the
// coordinator is unreachable. A browser need not fetch the imports of a preloaded module.
func TestEveryScriptIsLoadedAtOnce(t *testing.T) {
	loaded := map[string]bool{}
	matches := func(name, pattern string) [][]string {
		got := ask(t, http.MethodGet, name, "")
		if got.Code != http.StatusOK {
			t.Errorf("%s: %d", name, got.Code)
		}
		return regexp.MustCompile(pattern).FindAllStringSubmatch(got.Body.String(), -1)
	}
	var load func(name string)
	load = func(name string) {
		if loaded[name] {
			return
		}
		loaded[name] = true
		for _, m := range matches(name, `(?m)^(?:import|export) (?:[^;]* from )?'(\..*)';`) {
			load(path.Join(path.Dir(name), m[1]))
		}
	}
	for _, m := range matches("/", `<script .*src="(.*?)"`) {
		load("/" + m[1])
	}
	for _, m := range matches("/", `"modulepreload" .*href="(.*?)"`) {
		loaded["/"+m[1]] = true
	}
	err := fs.WalkDir(files, "files", func(name string, _ fs.DirEntry, err error) error {
		if path.Ext(name) == ".js" && !loaded[strings.TrimPrefix(name, "files")] {
			t.Errorf("index.html neither imports nor preloads %s", name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestLicenseIsServedWithUPlot(t *testing.T) {
	got := ask(t, http.MethodGet, "/third_party/uplot.js", "")
	if !strings.Contains(got.Body.String(), "Permission is hereby granted") {
		t.Error("uplot.js lacks its license")
	}
}

func TestNothingElseIsServed(t *testing.T) {
	for _, path := range []string{"/js", "/js/", "/page.go", "/../page.go", "/files/index.html", "//index.html"} {
		if got := ask(t, http.MethodGet, path, ""); got.Code != http.StatusNotFound {
			t.Errorf("%s: %d", path, got.Code)
		}
	}
	if got := ask(t, http.MethodPost, "/", ""); got.Code != http.StatusMethodNotAllowed {
		t.Errorf("a POST: %d", got.Code)
	}
}
