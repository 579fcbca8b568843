// Package page serves the web UI: static files that talk only to the coordinator's API.
package page

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"embed"
	"encoding/json"
	"fmt"
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/redfleet/redfleet/docs"
)

//go:embed files
var files embed.FS

// policy forbids other origins, inline code, framing, and parsing strings as markup.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' blob:; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// Handler serves the web UI's files. They contain no fleet data and need no token.
func Handler() http.Handler {
	// Avoid the host's MIME table: with nosniff, a wrong entry would break the UI.
	types := map[string]string{
		".html": "text/html; charset=utf-8", ".css": "text/css; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".svg": "image/svg+xml",
		".json": "application/json",
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", policy)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		name := cmp.Or(strings.TrimPrefix(r.URL.Path, "/"), "index.html")
		content, err := read(name)
		switch {
		case err != nil:
			http.Error(w, "not found; the web UI is at / and the API at /v1/", http.StatusNotFound)
		case r.Method != http.MethodGet && r.Method != http.MethodHead:
			h.Set("Allow", "GET, HEAD")
			http.Error(w, "method not allowed; the API is at /v1/", http.StatusMethodNotAllowed)
		default:
			h.Set("Content-Type", types[path.Ext(name)])
			// Always revalidate, so that files of two releases are never mixed.
			h.Set("Cache-Control", "no-cache")
			h.Set("ETag", fmt.Sprintf(`"%.12x"`, sha256.Sum256(content)))
			http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(content))
		}
	})
}

// read returns an embedded or generated file.
func read(name string) ([]byte, error) {
	switch name {
	case "advice.json":
		return json.Marshal(docs.ReadAdvice())
	case "page.css": // one request instead of five
		var all []byte
		for _, sheet := range []string{"base", "connect", "frame", "parts", "topology"} {
			text, err := files.ReadFile("files/css/" + sheet + ".css")
			if err != nil {
				return nil, err
			}
			all = append(all, text...)
		}
		return all, nil
	}
	return files.ReadFile("files/" + name)
}
