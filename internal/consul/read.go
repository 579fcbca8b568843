package consul

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"
)

// Read gives keys that exist, and all under folders, as they are at one moment. A key that is
// not there is an ErrConflict, and so is one of checks, each a CheckIndex, that does not hold then.
func (c *Client) Read(ctx context.Context, keys, folders []string, checks ...Op) ([]Entry, error) {
	ops := slices.Clone(checks)
	for _, key := range keys {
		ops = append(ops, Op{api.KVTxnOp{Verb: api.KVGet, Key: key}})
	}
	for _, folder := range folders {
		ops = append(ops, Op{api.KVTxnOp{Verb: api.KVGetTree, Key: folder}})
	}
	results, err := c.txn(context.WithValue(ctx, wantsCurrent{}, true), ops)
	if err != nil {
		return nil, err
	}
	out := make([]Entry, 0, len(results))
	for _, r := range results[min(len(checks), len(results)):] {
		if r.KV != nil {
			out = append(out, entryOf(r.KV))
		}
	}
	return out, nil
}

// wantsCurrent marks the context of a transaction that only reads. The api package has no call for one that
// is both current and tells the status of a failure, so currentReads makes it so.
type wantsCurrent struct{}

type currentReads struct{ next http.RoundTripper }

func (t currentReads) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Context().Value(wantsCurrent{}) != nil {
		req = req.Clone(req.Context())
		q := req.URL.Query()
		q.Set("consistent", "")
		req.URL.RawQuery = q.Encode()
	}
	return t.next.RoundTrip(req)
}

// WatchIndex calls fn with the index of the last change under prefix, and again after each
// change: one request that waits, with the folder's own name as all its answer. Where Consul
// was restored from a snapshot the index is lower than before. It returns as WatchKey does.
func (c *Client) WatchIndex(ctx context.Context, prefix string, fn func(index uint64)) error {
	return c.watch(ctx, "watching for changes under "+prefix, func(q *api.QueryOptions) ([]Entry, *api.QueryMeta, error) {
		keys, meta, err := c.api.KV().Keys(strings.TrimSuffix(prefix, "/"), "/", q)
		if err != nil {
			return nil, meta, err
		}
		return []Entry{{Key: prefix, Index: meta.LastIndex}}, meta, c.unfiltered(q.Context(), prefix, nil, len(keys), meta)
	}, func(entries []Entry) { fn(entries[0].Index) })
}

// After gives the entry that this step leaves, with its value, by Consul's answer to it. gone
// tells that it removed the key, and neither that it only looked.
func (o Op) After(answer Entry) (left Entry, wrote, gone bool) {
	switch o.kv.Verb {
	case api.KVDelete, api.KVDeleteCAS:
		return Entry{Key: o.kv.Key}, false, true
	case api.KVSet, api.KVCAS, api.KVLock:
		answer.Value = o.kv.Value
		return answer, true, false
	}
	return Entry{}, false, false
}
