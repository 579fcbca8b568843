package keycopy

import (
	"context"
	"maps"
	"strings"
	"time"
)

// measure returns the reply to MEMORY USAGE for each key. The sample is large enough to notice a few huge elements in
// any key that would otherwise be within DefaultMaxBytes.
func (b batch) measure(ctx context.Context) ([]reply, error) {
	var r request
	for _, name := range b.names {
		r.add("MEMORY", "USAGE", name, "SAMPLES", "50000")
	}
	return b.from.exchange(ctx, b.db, r)
}

func sizeOf(measured reply) int64 {
	if measured.err() != nil {
		return unknownSize
	}
	return max(measured.number, 0)
}

// state is a key on one server, in a form that does not depend on its encoding.
type state struct {
	content
	// value has the expiry, and the payload of a module's type.
	value
	// unread is Oversized, Hot or Moving if the content was not read for that reason.
	unread string
	// length is set from depth byLength. firstExpiry is the earliest expiry of a field that was read in pieces, or 0.
	length, firstExpiry int64
	// byField is suspect.fieldExpiry at the time of the read.
	byField bool
}

// readOptions are the parameters of states.
type readOptions struct {
	maxBytes int64
	// betweenPieces is called before each piece of a large key, with its size. It can return errTouched.
	betweenPieces func(ctx context.Context, bytes int64) error
}

// states reads keys. If one of them moves to another shard meanwhile, it reads them again in halves.
func (sh *shard) states(ctx context.Context, db int, keys []*suspect, o readOptions) ([]state, error) {
	if all, err := sh.readStates(ctx, db, keys, o); !isRedirect(err) {
		return all, err
	} else if len(keys) == 1 {
		return []state{{unread: Moving}}, nil
	}
	first, err := sh.states(ctx, db, keys[:len(keys)/2], o)
	if err != nil {
		return nil, err
	}
	second, err := sh.states(ctx, db, keys[len(keys)/2:], o)
	return append(first, second...), err
}

func (sh *shard) readStates(ctx context.Context, db int, keys []*suspect, o readOptions) ([]state, error) {
	all, b := make([]state, len(keys)), sh.batchOf(db, keys)
	measured, err := b.measure(ctx)
	if err != nil {
		return nil, err
	}
	types, err := b.askEach(ctx, "TYPE")
	for i, kind := range types {
		switch all[i].kind = strings.Clone(kind.text); {
		case isRedirect(kind.err()), isRedirect(measured[i].err()):
			all[i] = state{unread: Moving}
		case kind.err() != nil:
			err = sh.wrapError(ctx, "TYPE", kind.err())
		case sizeOf(measured[i]) > o.maxBytes, keys[i].depth > atOnce && kind.text != noKey:
			all[i].unread = Oversized
		}
	}
	if err != nil {
		return nil, err
	}
	present, at := b.where(func(i int) bool { return all[i].unread != Moving && all[i].kind != noKey })
	_, expiries, err := present.withExpiries(ctx, request{})
	if err != nil {
		return nil, err
	}
	for n, i := range at {
		all[i].expires = expiries[n]
		if keys[i].depth > atOnce {
			if err := b.readLarge(ctx, keys[i], &all[i], sizeOf(measured[i]), o); err != nil {
				return nil, err
			}
		}
	}
	return all, b.readValues(ctx, keys, all)
}

// readValues adds the values to states that have a type.
func (b batch) readValues(ctx context.Context, keys []*suspect, all []state) error {
	readable := func(i int) bool { return keys[i].depth == atOnce && all[i].unread == "" && all[i].kind != noKey }
	dumped, at := b.where(func(i int) bool { return readable(i) && (all[i].kind == "hash" || !isCommonType(all[i].kind)) })
	values, err := dumped.read(ctx)
	if err != nil {
		return err
	}
	for n, i := range at {
		switch v := values[n]; {
		case v.missing():
			all[i] = state{content: content{kind: noKey}}
		case all[i].kind == "hash":
			if v.hasFieldExpiry() {
				keys[i].fieldExpiry.Store(true)
			}
			all[i].byField = keys[i].fieldExpiry.Load()
		default:
			all[i].payload = v.payload
		}
	}
	_, at = b.where(readable)
	names, contents := make([]mismatch, len(at)), make([]content, len(at))
	for n, i := range at {
		names[n], contents[n] = mismatch{name: b.names[i], fieldExpiry: all[i].byField}, all[i].content
	}
	err = b.from.addParts(ctx, b.db, names, contents, allReplicated)
	for n, i := range at {
		all[i].content = contents[n]
	}
	return err
}

// absent is the result of differs for a key that neither server has, or that is about to expire.
const absent = "absent"

// differs returns how w differs from v as a Difference.How, or "" if they are equal. now is a time that no server's
// clock had passed when it was read, so that whatever one of them has expired is left out on both.
func (v state) differs(w state, now time.Time, sameExpiry func(a, b int64) bool) string {
	for _, s := range []*state{&v, &w} {
		if s.byField {
			s.content = s.withoutExpiring(now)
		}
	}
	switch {
	case v.unread == Moving || w.unread == Moving:
		return Moving
	case v.expiresSoon(now), v.kind == noKey && (w.kind == noKey || w.expiresSoon(now)):
		return absent
	case w.kind == noKey:
		return Missing
	case v.kind == noKey:
		return Extra
	case v.kind != w.kind:
		return OtherValue
	case !sameExpiry(v.expires, w.expires) && (v.payload == "" || !nearExpiry(v.expires, w.expires, relativeExpiryDrift)):
		return OtherExpiry // a module may replicate a TTL
	case v.unread == Hot || w.unread == Hot:
		return Hot
	case v.unread != "" && v.length != w.length:
		return OtherValue
	case v.unread != "" || w.unread != "":
		return Oversized
	case v.parts == nil && w.parts == nil:
		return compareModuleStates(v, w)
	case v.byField != w.byField:
		return Hot // until the next attempt, in which both are read by field
	case v.equal(w.content):
		return ""
	case value{expires: earlier(v.firstExpiry, w.firstExpiry)}.expiresSoon(now):
		return Hot // a field may have expired between the reads
	case v.byField && maps.EqualFunc(v.parts, w.parts, func(p, q part) bool { return p.value == q.value }):
		return OtherExpiry
	}
	return OtherValue
}

// compareModuleStates compares the payloads of a module's type. Top-K decays counters at random, and a t-digest merges
// its samples whenever it is read, so healthy copies of those differ.
func compareModuleStates(v, w state) string {
	if v.missing() || w.missing() {
		return Hot // the type changed between two reads
	}
	equal, differ := comparePayloads(v.value, w.value)
	switch {
	case equal:
		return ""
	case differ && v.kind != "TopK-TYPE" && v.kind != "TDIS-TYPE":
		return OtherValue
	}
	return NotCompared
}

// isRedirect reports whether a cluster's server has refused a key because its slot is moving or has moved.
func isRedirect(err error) bool { return hasCode(err, "MOVED", "ASK", "TRYAGAIN") }
