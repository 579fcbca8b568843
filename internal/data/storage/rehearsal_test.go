package storage

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestWriteTestInS3 checks which requests change the bucket, since a versioned one keeps a trace of each.
func TestWriteTestInS3(t *testing.T) {
	setRegions(t, "eu-west-1", "")
	for name, c := range map[string]struct{ toWrongChecksum, toUpload, changes, problem string }{
		"writable":             {toWrongChecksum: "BadDigest"},
		"read-only":            {toWrongChecksum: "AccessDenied", toUpload: "AccessDenied", problem: "access denied"},
		"an unusual error":     {toWrongChecksum: "InvalidArgument", changes: "PUT DELETE"},
		"checksums are unused": {changes: "PUT PUT DELETE"},
	} {
		t.Run(name, func(t *testing.T) {
			var mu sync.Mutex
			var changes []string
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				mu.Lock()
				defer mu.Unlock()
				code := c.toUpload
				if strings.HasPrefix(r.Header.Get("Content-Md5"), "AAAA") {
					code = c.toWrongChecksum
				}
				switch {
				case r.Method == http.MethodGet:
					fmt.Fprint(w, "<ListBucketResult></ListBucketResult>")
				case code != "":
					w.WriteHeader(http.StatusBadRequest)
					fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
				default:
					changes = append(changes, r.Method)
				}
			}))
			defer server.Close()
			s, err := Open(t.Context(), "s3://bucket?endpoint="+server.URL, Access{})
			errtest.Must(t, err)
			defer s.Close()
			err = s.TestWrite(t.Context(), "test")
			mu.Lock()
			defer mu.Unlock()
			if (err == nil) != (c.problem == "") || !strings.Contains(fmt.Sprint(err), c.problem) ||
				strings.Join(changes, " ") != c.changes {
				t.Errorf("the error is %v, and the bucket got %q", err, changes)
			}
		})
	}
}
