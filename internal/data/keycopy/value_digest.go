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
	"strings"

	"github.com/redfleet/redfleet/internal/format/resp"
)

// addDigests gives the batch's contents that have a simple type, and no parts yet, a digest of their value. The
// replies are hashed as they arrive, so a large key takes no memory here.
func (b batch) addDigests(ctx context.Context, all []content) error {
	var at []int
	r := request{read: func(c *bulkConn, n int, into *reply) error { return c.readDigest(all[at[n]].kind, into) }}
	for i, name := range b.names {
		if all[i].parts != nil {
			continue
		}
		switch all[i].kind {
		case "string":
			r.add("GET", name)
		case "list":
			r.add("LRANGE", name, "0", "-1")
		case "set":
			r.add("SMEMBERS", name)
		case "hash":
			r.add("HGETALL", name)
		case "zset":
			r.add("ZRANGE", name, "0", "-1", "WITHSCORES")
		default:
			continue
		}
		at = append(at, i)
	}
	replies, err := b.from.exchange(ctx, b.db, r)
	for n, r := range replies {
		switch i := at[n]; {
		case r.err() != nil && !strings.HasPrefix(r.text, "WRONGTYPE"):
			return b.from.wrapError(ctx, fmt.Sprint("reading ", Key{b.db, b.names[i]}), r.err())
		case r.err() != nil || r.text == "":
			all[i].kind = noKey
		default:
			all[i].parts = map[string]part{"": {value: r.text}}
		}
	}
	return err
}

// readDigest reads a value's elements, and sets r.text to their digest unless there are none. The members of a set,
// hash or sorted set are unique, so their hashes are combined in a way that ignores their order.
func (c *bulkConn) readDigest(kind string, r *reply) error {
	if err := c.readHead(r); err != nil || r.kind == '-' || r.number < 0 || r.kind == '*' && r.number == 0 {
		return err
	}
	h, digest, sum := sha256.New(), make([]byte, sha256.Size), make([]byte, 0, sha256.Size)
	if r.kind != '*' {
		err := c.hashString(h, *r)
		r.text = string(h.Sum(nil))
		return err
	}
	for i := range r.number {
		var item reply
		var err error
		if kind == "zset" && i%2 == 1 {
			err = c.read(&item)
			h.Write(binary.LittleEndian.AppendUint64(sum, scoreBits(item.text)))
		} else if err = c.readHead(&item); err == nil {
			err = c.hashString(h, item)
		}
		if err != nil {
			return err
		}
		if i == r.number-1 || kind == "set" || kind != "list" && i%2 == 1 {
			subtle.XORBytes(digest, digest, h.Sum(sum))
			h.Reset()
		}
	}
	r.text = string(digest)
	return nil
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
