package consul

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Entry is one key of the KV store.
type Entry struct {
	Key   string
	Value []byte
	// Index is Consul's ModifyIndex, the one that CAS compares. Writing the value
	// that is already there does not change it.
	Index uint64
	// CreateIndex changes when a key is recreated.
	CreateIndex uint64
	// Session is the lock holder, if any.
	Session string
	// Flags is the fleet.Protocol of the daemon that acquired the lock: 3 to 6 for versions 0.3.0 to 0.6.0, and 0 before.
	Flags uint64
}

// Newest returns the highest index among the entries under prefix, or 0.
func Newest(entries []Entry, prefix string) (index uint64) {
	for i := range entries {
		if entries[i].Index > index && strings.HasPrefix(entries[i].Key, prefix) {
			index = entries[i].Index
		}
	}
	return index
}

func entryOf(p *api.KVPair) Entry {
	return Entry{Key: p.Key, Value: p.Value, Index: p.ModifyIndex, CreateIndex: p.CreateIndex, Session: p.Session,
		Flags: p.Flags}
}

// Get reads one key; found is false when there is none.
func (c *Client) Get(ctx context.Context, key string) (e Entry, found bool, err error) {
	err = c.call(ctx, "reading "+key, func(ctx context.Context) error {
		pair, meta, err := c.api.KV().Get(key, consistentOptions(ctx))
		if pair != nil {
			e, found = entryOf(pair), true
			return err
		}
		return cmp.Or(err, requireIndex(meta))
	})
	return e, found, err
}

// List reads all keys under prefix, sorted.
//
// It returns ErrDenied if ACLs filtered the result, so that missing permissions never look like an
// empty fleet (hazard K5). If need lists keys or prefixes, only those must be readable, and other
// hidden keys are omitted.
func (c *Client) List(ctx context.Context, prefix string, need ...string) ([]Entry, error) {
	var out []Entry
	err := c.call(ctx, "listing "+prefix, func(ctx context.Context) error {
		pairs, meta, err := c.api.KV().List(prefix, consistentOptions(ctx))
		if err != nil {
			return err
		}
		if err := requireIndex(meta); err != nil {
			return err
		}
		out = entriesOf(pairs)
		return c.checkUnfiltered(ctx, prefix, need, len(out), meta)
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}

// Keys reads the names of all keys that begin with prefix. Hidden names are
// ErrDenied, as in List.
func (c *Client) Keys(ctx context.Context, prefix string) ([]string, error) {
	var out []string
	err := c.call(ctx, "listing the keys under "+prefix, func(ctx context.Context) error {
		keys, meta, err := c.api.KV().Keys(prefix, "", consistentOptions(ctx))
		if err != nil {
			return err
		}
		if err := requireIndex(meta); err != nil {
			return err
		}
		out = keys
		return c.checkUnfiltered(ctx, prefix, nil, len(out), meta)
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}

// OpenKeys is Keys without those that are hidden from the token.
func (c *Client) OpenKeys(ctx context.Context, prefix string) (keys []string, err error) {
	err = c.call(ctx, "listing the keys under "+prefix, func(ctx context.Context) (err error) {
		keys, _, err = c.api.KV().Keys(prefix, "", consistentOptions(ctx))
		return err
	})
	return keys, err
}

// requireIndex rejects a response without an index, which Consul always sends. Another server's "not
// found" would make a fleet look empty.
func requireIndex(meta *api.QueryMeta) error {
	if meta != nil && meta.LastIndex == 0 {
		return errNotConsul
	}
	return nil
}

// Acquire atomically writes val to key and locks it. It reports whether session holds the lock
// afterwards, which another holder or a lock-delay prevents (hazard K1). It returns ErrSessionGone
// for an invalid session.
func (c *Client) Acquire(ctx context.Context, key string, val []byte, session string) (bool, error) {
	var got bool
	err := c.call(ctx, "acquiring "+key, func(ctx context.Context) error {
		var err error
		pair := &api.KVPair{Key: key, Value: val, Session: session, Flags: fleet.Protocol}
		got, _, err = c.api.KV().Acquire(pair, writeOptions(ctx))
		return err
	})
	return got && err == nil, err
}

// Release writes val to key and unlocks it, and reports whether session held the lock. Unlike
// session invalidation, it causes no lock-delay.
func (c *Client) Release(ctx context.Context, key string, val []byte, session string) (bool, error) {
	var done bool
	err := c.call(ctx, "releasing "+key, func(ctx context.Context) error {
		var err error
		done, _, err = c.api.KV().Release(&api.KVPair{Key: key, Value: val, Session: session}, writeOptions(ctx))
		return err
	})
	return done && err == nil, err
}

func entriesOf(pairs api.KVPairs) []Entry {
	out := make([]Entry, 0, len(pairs))
	for _, p := range pairs {
		out = append(out, entryOf(p))
	}
	return out
}

// checkUnfiltered returns an error if ACLs filtered a listing. Consul does not flag that for requests
// without a token, so under a deny policy an empty result is checked with a direct read, which
// fails explicitly. The keys in need are checked the same way.
func (c *Client) checkUnfiltered(ctx context.Context, prefix string, need []string, found int, meta *api.QueryMeta) error {
	switch {
	case !meta.ResultsFilteredByACLs && (found > 0 || meta.DefaultACLPolicy != "deny"):
		return nil
	case meta.ResultsFilteredByACLs && len(need) == 0:
		return &DeniedError{Rights: []Permission{{Resource: "key", Prefix: true, Name: prefix, Access: "read"}}}
	case len(need) == 0:
		need = []string{prefix}
	}
	for _, key := range need {
		if _, _, err := c.api.KV().Get(key, queryOptions(ctx)); err != nil {
			return err
		}
	}
	return nil
}

func sizeError(what string, have, limit int) error {
	return fmt.Errorf("%w: %d %s, the limit is %d", ErrTooLarge, have, what, limit)
}

// IndexOf returns the index of the entry with the given key, or 0 if there is none.
func IndexOf(entries []Entry, key string) uint64 {
	for _, e := range entries {
		if e.Key == key {
			return e.Index
		}
	}
	return 0
}
