package devconsul

import (
	"bytes"
	"cmp"
	"io"
	"net/http"
)

// Transport returns a transport that connects a client to s in memory.
func (s *Server) Transport() http.RoundTripper { return Direct{Handler: s.Handler()} }

// Direct is a transport that calls a handler in the same process, and buffers its response.
type Direct struct{ Handler http.Handler }

// RoundTrip implements http.RoundTripper.
func (d Direct) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.WithContext(r.Context()) // a copy, since a ServeMux stores its match in the request
	if r.Body == nil {
		r.Body = http.NoBody
	}
	defer r.Body.Close()
	b := &responseBuffer{header: http.Header{}}
	d.Handler.ServeHTTP(b, r)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return &http.Response{
		StatusCode: cmp.Or(b.status, http.StatusOK), Header: b.header, Request: r,
		Body: io.NopCloser(&b.Buffer), ContentLength: int64(b.Len()),
	}, nil
}

// responseBuffer is an http.ResponseWriter that keeps the response in memory.
type responseBuffer struct {
	bytes.Buffer
	header http.Header
	status int
}

func (b *responseBuffer) Header() http.Header    { return b.header }
func (b *responseBuffer) WriteHeader(status int) { b.status = cmp.Or(b.status, status) }
