package keycopy

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"math"
	"strconv"

	"github.com/redfleet/redfleet/internal/format/resp"
)

// depth is how a key is read. If a key is too large for a depth on any server, all servers read it at the next one.
// A key that keeps changing while it is read at once is also read by length.
type depth int

const (
	// atOnce reads the value with one command.
	atOnce depth = iota
	// byLength reads only the length. That is quick, so it also works for a key that changes often.
	byLength
	inPieces
)

// A piece has about pieceBytes, and at most pieceElements elements. The server answers its clients between two pieces.
const pieceBytes, pieceElements = 256 << 10, 1000

// lengthCommand returns the command that counts the bytes or elements of a type, or "" if there is none.
func lengthCommand(kind string) string {
	return map[string]string{"string": "STRLEN", "list": "LLEN", "set": "SCARD", "zset": "ZCARD", "hash": "HLEN",
		"stream": "XLEN", "array": "ARCOUNT", "vectorset": "VCARD"}[kind]
}

// errTouched ends the read of a key that has changed meanwhile.
var errTouched = errors.New("the key has changed")

// readLarge adds the length, and at depth inPieces the contents, to the state of a key that has size bytes in memory.
func (b batch) readLarge(ctx context.Context, k *suspect, s *state, size int64, o readOptions) error {
	counter := lengthCommand(s.kind)
	if counter == "" {
		return nil
	}
	p := &pieces{batch: b, name: k.name, between: o.betweenPieces, h: sha256.New()}
	length, err := p.ask(ctx, command{counter, k.name})
	s.length, _ = length.(int64)
	if err == nil && k.depth == inPieces {
		p.length, p.elementBytes = s.length, max(size/max(s.length, 1), 1)
		p.count = min(max(pieceBytes/p.elementBytes, 1), pieceElements)
		if s.parts, err = p.read(ctx, s.kind); err == nil {
			s.unread, s.firstExpiry = "", p.firstExpiry
		}
	}
	switch {
	case errors.Is(err, errTouched):
		s.unread = Hot
	case !isUnknownCommand(err): // vector sets have VRANGE only from Redis 8.4
		return err
	}
	return nil
}

// pieces reads one key with many commands. Its digests depend neither on the encoding nor on the size of the pieces.
type pieces struct {
	batch
	name    string
	between func(ctx context.Context, bytes int64) error
	// count is the number of elements in a piece, and elementBytes their average size.
	length, count, elementBytes int64

	h hash.Hash
	// buffer saves an allocation for each value that is hashed.
	buffer []byte
	// firstExpiry is the earliest expiry of a field so far, or 0.
	firstExpiry int64
}

// ask returns the reply to a command that reads the key.
func (p *pieces) ask(ctx context.Context, c command) (any, error) {
	replies, err := p.from.readAll(ctx, p.db, c)
	if err != nil {
		return nil, err
	} else if replies[0] == nil {
		return nil, errTouched
	}
	return replies[0], nil
}

// next is ask for a piece of up to count elements.
func (p *pieces) next(ctx context.Context, c command) (any, error) {
	if err := p.between(ctx, min(p.count, p.length)*p.elementBytes); err != nil {
		return nil, err
	}
	return p.ask(ctx, c)
}

// add hashes values from replies.
func (p *pieces) add(values ...any) {
	for _, v := range values {
		switch v := v.(type) {
		case string:
			p.addText(v)
		case []any:
			fmt.Fprintf(p.h, "*%d:", len(v))
			p.add(v...)
		default:
			fmt.Fprintf(p.h, ":%v:", v)
		}
	}
}

func (p *pieces) addText(text string) {
	p.buffer = resp.AppendBulk(p.buffer[:0], text)
	p.h.Write(p.buffer)
}

func (p *pieces) addNumber(n uint64) {
	p.buffer = binary.LittleEndian.AppendUint64(p.buffer[:0], n)
	p.h.Write(p.buffer)
}

// digest returns the hash of what was added since the last call.
func (p *pieces) digest() string {
	defer p.h.Reset()
	return string(p.h.Sum(nil))
}

func (p *pieces) read(ctx context.Context, kind string) (_ map[string]part, err error) {
	switch kind {
	case "string":
		err = p.readString(ctx)
	case "list", "zset":
		err = p.readByRank(ctx, kind)
	case "set", "hash":
		err = p.readUnordered(ctx, kind)
	case "array":
		err = p.readArray(ctx)
	case "vectorset":
		err = p.readVectors(ctx)
	case "stream":
		return p.readStream(ctx)
	}
	return map[string]part{"": {value: p.digest()}}, err
}

func (p *pieces) readString(ctx context.Context) error {
	p.count = pieceBytes
	for at := int64(0); at < p.length; at += p.count {
		piece, err := p.next(ctx, command{"GETRANGE", p.name, at, at + p.count - 1})
		if err != nil {
			return err
		}
		p.h.Write([]byte(replyText(piece)))
	}
	return nil
}

func (p *pieces) readByRank(ctx context.Context, kind string) error {
	for at := int64(0); at < p.length; at += p.count {
		c := command{"LRANGE", p.name, at, at + p.count - 1}
		if kind == "zset" {
			c = command{"ZRANGE", p.name, at, at + p.count - 1, "WITHSCORES"}
		}
		piece, err := p.next(ctx, c)
		if err != nil {
			return err
		}
		for i, item := range list(piece) {
			if kind == "zset" && i%2 == 1 {
				p.addNumber(scoreBits(replyText(item)))
			} else {
				p.addText(replyText(item))
			}
		}
	}
	return nil
}

// readUnordered reads a set or hash, whose order differs by server. It combines the hashes of the members with XOR.
func (p *pieces) readUnordered(ctx context.Context, kind string) error {
	scan, all, seen := "SSCAN", make([]byte, sha256.Size), int64(0)
	if kind == "hash" {
		scan = "HSCAN"
	}
	for cursor := ""; cursor != "0"; {
		reply, err := p.next(ctx, command{scan, p.name, cmp.Or(cursor, "0"), "COUNT", p.count})
		if err != nil {
			return err
		}
		page := list(reply)
		if len(page) != 2 {
			return fmt.Errorf("%s on %s: unexpected reply", scan, p.from.server)
		}
		members, err := p.addMembers(ctx, kind, list(page[1]), all)
		if err != nil {
			return err
		}
		cursor, seen = replyText(page[0]), seen+int64(members)
	}
	if seen > p.length { // a scan can repeat members while the server resizes the table
		return errTouched
	}
	p.add(string(all))
	return nil
}

// addMembers combines the members in a page of a scan with all, and counts them. A hash's fields include their expiries.
func (p *pieces) addMembers(ctx context.Context, kind string, page []any, all []byte) (members int, err error) {
	var expiries []int64
	width := 1
	if kind == "hash" {
		if expiries, err = p.from.fieldExpiries(ctx, p.db, p.name, page); err != nil {
			return 0, err
		}
		width = 2
	}
	for i := range len(page) / width {
		p.addText(replyText(page[i*width]))
		if kind == "hash" {
			p.addText(replyText(page[2*i+1]))
			p.addNumber(uint64(expiries[i]))
			p.firstExpiry = earlier(p.firstExpiry, expiries[i])
		}
		p.buffer = p.h.Sum(p.buffer[:0])
		subtle.XORBytes(all, all, p.buffer)
		p.h.Reset()
	}
	return len(page) / width, nil
}

// earlier returns the earlier of two expiries, in which 0 means none.
func earlier(a, b int64) int64 { return min(cmp.Or(a, b), cmp.Or(b, a)) }

// eachPage calls visit for each page of a range. page returns the command that continues after an item, which is nil
// at first.
func (p *pieces) eachPage(ctx context.Context, page func(after any) command, visit func(items []any) error) error {
	for after := any(nil); ; {
		reply, err := p.next(ctx, page(after))
		items := list(reply)
		if err == nil {
			err = visit(items)
		}
		if err != nil || int64(len(items)) < p.count {
			return err
		}
		after = items[len(items)-1]
	}
}

func (p *pieces) addItems(items []any) error {
	p.add(items...)
	return nil
}

// rangeAfter returns the start of a range that excludes an item, which is a name or a list that begins with an ID.
func rangeAfter(item any) string {
	if item == nil {
		return "-"
	} else if entry := list(item); len(entry) > 0 {
		item = entry[0]
	}
	return "(" + replyText(item)
}

func (p *pieces) readArray(ctx context.Context) error {
	const last = uint64(math.MaxUint64 - 1)
	cursor, err := p.from.readAll(ctx, p.db, command{"ARNEXT", p.name})
	if err != nil {
		return err
	}
	p.add(cursor...)
	// Each page begins with the last item of the previous one, because the highest index has no successor.
	first := true
	p.count++
	return p.eachPage(ctx, func(after any) command {
		var start uint64
		if entry := list(after); len(entry) > 0 {
			start, _ = strconv.ParseUint(fmt.Sprint(entry[0]), 10, 64)
		}
		first = after == nil
		return command{"ARSCAN", p.name, start, last, "LIMIT", p.count}
	}, func(items []any) error {
		if !first && len(items) > 0 {
			items = items[1:]
		}
		return p.addItems(items)
	})
}

func (p *pieces) readVectors(ctx context.Context) error {
	return p.eachPage(ctx, func(after any) command {
		return command{"VRANGE", p.name, rangeAfter(after), "+", p.count}
	}, func(elements []any) error {
		parts, err := p.from.vectorParts(ctx, p.db, p.name, elements)
		for _, element := range elements {
			p.add(element, parts["element "+replyText(element)].value)
		}
		return err
	})
}

// readStream returns the same kinds of parts as hashStream.
func (p *pieces) readStream(ctx context.Context) (map[string]part, error) {
	err := p.eachPage(ctx, func(after any) command {
		return command{"XRANGE", p.name, rangeAfter(after), "+", "COUNT", p.count}
	}, p.addItems)
	if err != nil {
		return nil, err
	}
	stream, err := p.from.readAll(ctx, p.db, command{"XINFO", "STREAM", p.name}, command{"XINFO", "GROUPS", p.name})
	if err != nil {
		return nil, err
	}
	entries, owners := p.digest(), sha256.New()
	p.add(fields(stream[0])["last-generated-id"])
	p.count, p.elementBytes = pieceElements, pendingBytes
	for _, g := range list(stream[1]) {
		group := fields(g)
		p.add(group["name"], group["last-delivered-id"])
		err := p.eachPage(ctx, func(after any) command {
			return command{"XPENDING", p.name, group["name"], rangeAfter(after), "+", p.count}
		}, func(pending []any) error {
			for _, entry := range pending {
				if entry := list(entry); len(entry) >= 2 {
					p.add(entry[0])
					fmt.Fprintf(owners, "%q", entry[1])
				}
			}
			return nil
		})
		if hasCode(err, "NOGROUP") {
			return nil, errTouched
		} else if err != nil {
			return nil, err
		}
	}
	return streamDigests(entries, p.digest(), string(owners.Sum(nil))), nil
}

// pendingBytes is about the size of a pending entry in a reply.
const pendingBytes = 64
