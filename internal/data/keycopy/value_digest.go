package keycopy

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/binary"
	"fmt"
	"hash"
	"math"
	"strconv"

	"github.com/redfleet/redfleet/internal/format/resp"
)

// addDigests gives the contents that have a common type, and no parts yet, digests of their value. The
// replies are hashed as they arrive, so a large key takes no memory here.
func (sh *shard) addDigests(ctx context.Context, db int, keys []mismatch, all []content, cover coverage) error {
	var at []int
	r := request{read: func(c *bulkConn, n int, head *reply) (err error) {
		if err := c.readHead(head); err != nil || !head.hasValue() {
			return err
		}
		all[at[n]].parts, err = c.readDigests(all[at[n]].kind, *head, cover)
		return err
	}}
	for i, m := range keys {
		if all[i].parts != nil {
			continue
		}
		switch all[i].kind {
		case "string":
			r.add("GET", m.name)
		case "list":
			r.add("LRANGE", m.name, "0", "-1")
		case "set":
			r.add("SMEMBERS", m.name)
		case "hash":
			r.add("HGETALL", m.name)
		case "zset":
			r.add("ZRANGE", m.name, "0", "-1", "WITHSCORES")
		case "stream":
			r.add("XINFO", "STREAM", m.name, "FULL", "COUNT", "0")
		default:
			continue
		}
		at = append(at, i)
	}
	replies, err := sh.exchange(ctx, db, r)
	for n, r := range replies {
		switch i, err := at[n], r.err(); {
		case all[i].parts != nil:
		case err == nil, hasCode(err, "WRONGTYPE", "ERR no such key"):
			all[i].kind = noKey
		default:
			return sh.wrapError(ctx, fmt.Sprint("reading ", Key{db, keys[i].name}), err)
		}
	}
	return err
}

// hasValue reports whether the head of a reply is that of a key's value, and not an error, a null or an empty array.
func (r reply) hasValue() bool {
	return r.kind == '$' && r.number >= 0 || r.kind == '*' && r.number > 0
}

// readDigests reads the rest of a value, and returns its parts.
func (c *bulkConn) readDigests(kind string, head reply, cover coverage) (_ map[string]part, err error) {
	var digest []byte
	switch h := sha256.New(); {
	case kind == "stream":
		return c.readStreamDigests(head)
	case kind != "string":
		digest, err = c.hashElements(h, kind, head.number)
	case cover == allReplicated:
		err = c.hashWithoutCache(h, head)
		digest = h.Sum(nil)
	default:
		err = c.hashString(h, head)
		digest = h.Sum(nil)
	}
	return map[string]part{"": {value: string(digest)}}, err
}

// hashElements reads count elements, and returns their digest. The members of a set, hash or sorted set are unique, so
// their hashes are combined in a way that ignores their order.
func (c *bulkConn) hashElements(h hash.Hash, kind string, count int64) ([]byte, error) {
	digest, sum := make([]byte, sha256.Size), make([]byte, 0, sha256.Size)
	for i := range count {
		var item reply
		var err error
		if kind == "zset" && i%2 == 1 {
			err = c.read(&item)
			h.Write(binary.LittleEndian.AppendUint64(sum, scoreBits(item.text)))
		} else if err = c.readHead(&item); err == nil {
			err = c.hashString(h, item)
		}
		if err != nil {
			return nil, err
		}
		if i == count-1 || kind == "set" || kind != "list" && i%2 == 1 {
			subtle.XORBytes(digest, digest, h.Sum(sum))
			h.Reset()
		}
	}
	return digest, nil
}

// scoreBits returns a score in a form that all engines and encodings share.
func scoreBits(text string) uint64 {
	score, _ := strconv.ParseFloat(text, 64) // 0.1 is 0.10000000000000001 before Redis 7.2
	if score == 0 {                          // not every encoding keeps the sign of zero
		return 0
	}
	return math.Float64bits(score)
}

// hashString adds the length and the bytes of the string that follows head to h.
func (c *bulkConn) hashString(h hash.Hash, head reply) error {
	if head.kind != '$' || head.number < 0 {
		return resp.ErrReply
	}
	h.Write(binary.LittleEndian.AppendUint64(nil, uint64(head.number)))
	for left := head.number + int64(len("\r\n")); left > 0; {
		b, err := c.in.Peek(int(min(left, int64(c.in.Size()))))
		if err != nil {
			return err
		}
		h.Write(b)
		_, _ = c.in.Discard(len(b)) // they are buffered
		left -= int64(len(b))
	}
	return nil
}

// hashWithoutCache hashes a string. It skips the header of a HyperLogLog, in which PFCOUNT on a replica caches a count.
func (c *bulkConn) hashWithoutCache(h hash.Hash, head reply) error {
	const magic, encodingBytes, headerBytes = "HYLL", 8, 16
	if head.number >= headerBytes {
		if header, err := c.in.Peek(headerBytes); err == nil && string(header[:len(magic)]) == magic {
			h.Write(header[:encodingBytes])
			_, _ = c.in.Discard(headerBytes) // they are buffered
			head.number -= headerBytes
		}
	}
	return c.hashString(h, head)
}

// eachItem calls visit with the head of each item of an array. visit must read the rest of the item.
func (c *bulkConn) eachItem(array reply, visit func(i int64, head reply) error) (err error) {
	for i := int64(0); err == nil && i < array.number; i++ {
		var head reply
		if err = c.readHead(&head); err == nil {
			err = visit(i, head)
		}
	}
	return err
}

// hashReply reads the rest of a reply, and adds it to h unless h is nil.
func (c *bulkConn) hashReply(h hash.Hash, head reply) (err error) {
	switch {
	case head.kind == '$' && head.number >= 0 && h == nil:
		_, err = c.in.Discard(int(head.number) + len("\r\n"))
		return err
	case head.kind == '$' && head.number >= 0:
		return c.hashString(h, head)
	case h != nil:
		fmt.Fprint(h, head.kind, head.number, head.text)
	}
	if head.kind == '*' {
		err = c.eachItem(head, func(_ int64, item reply) error { return c.hashReply(h, item) })
	}
	return err
}
