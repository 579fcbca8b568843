package keycopy

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc64"
	"strconv"
)

// Check says why the source's data cannot go to the target: a database, functions or a format that the target lacks, or
// a value that is larger than it takes in one command. It changes nothing.
func Check(ctx context.Context, from, to *Side) error {
	libraries, err := from.Functions(ctx)
	if err != nil {
		return err
	}
	longest, used := int64(usualLongest), int64(0)
	for _, source := range from.shards {
		now, err := source.info(ctx)
		if err != nil {
			return err
		}
		used = max(used, now.number("used_memory"))
		version, err := source.format(ctx)
		if err != nil {
			return err
		}
		err = to.each(ctx, func(ctx context.Context, target *shard) error {
			if err := target.hasDatabases(ctx, now.count()); err != nil {
				return err
			}
			return target.reads(ctx, source, version)
		})
		if err != nil {
			return err
		}
	}
	for i, target := range to.shards {
		if _, err := target.do(ctx, "FUNCTION", "LIST"); len(libraries) > 0 && unknown(err) {
			return fmt.Errorf("%w: it has functions, and %s runs %s, which has none", ErrNewer, target.server, target.began.engine())
		}
		if own := target.longest(ctx); i == 0 || own < longest {
			longest = own
		}
	}
	if used < longest/2 {
		return nil
	}
	return from.shorterThan(ctx, longest)
}

func (sh *shard) hasDatabases(ctx context.Context, c Count) error {
	highest := 0
	for db := range c.Databases {
		highest = max(highest, db)
	}
	err := sh.client(highest).Ping(ctx).Err()
	switch {
	case err == nil:
		return nil
	case highest == 0 || !isReply(err):
		return sh.fail(ctx, "PING", err)
	case sh.began["cluster_enabled"] == "1":
		return fmt.Errorf("database %d has %d keys, and the target is a cluster, which has only database 0: choose a Sentinel group as the target",
			highest, c.Databases[highest])
	}
	return fmt.Errorf("database %d has %d keys, and %s has no such database: set `databases` to %d or more in the target's config",
		highest, c.Databases[highest], sh.server, highest+1)
}

// format is the version that ends the server's payloads, by the smallest of some keys; 0 where it has none.
func (sh *shard) format(ctx context.Context) (version uint16, err error) {
	found := errors.New("found")
	err = (&Side{shards: []*shard{sh}}).all(ctx, func(b batch) error {
		sizes, err := b.sizes(ctx)
		if err != nil || len(sizes) == 0 {
			return err
		}
		smallest := 0
		for i, size := range sizes {
			if size < sizes[smallest] {
				smallest = i
			}
		}
		values, err := batch{sh, b.db, b.names[smallest : smallest+1]}.read(ctx)
		if err != nil || values[0].payload == "" {
			return err
		}
		version = binary.LittleEndian.Uint16([]byte(values[0].payload[len(values[0].payload)-footer:]))
		return found
	})
	if errors.Is(err, found) {
		err = nil
	}
	return version, err
}

// reads has the server take a payload of that version whose expiry has passed: it is checked, and no key is made.
func (sh *shard) reads(ctx context.Context, source *shard, version uint16) error {
	if version == 0 {
		return nil
	}
	payload := binary.LittleEndian.AppendUint16([]byte("\x00\x01x"), version)
	// Redis's CRC-64 is that of Jones, without the inversions that Go makes.
	payload = binary.LittleEndian.AppendUint64(payload, ^crc64.Update(^uint64(0), crc64.MakeTable(0x95ac9329ac4bc9b5), payload))
	_, err := sh.do(ctx, "RESTORE", sh.ownKey("probe"), 1, payload, "REPLACE", "ABSTTL")
	if refusedAsNewer(err) {
		return newer(source, sh)
	}
	if full(err) {
		return nil // whoever clears it first has room then
	}
	return err
}

// usualLongest is the engine's own proto-max-bulk-len.
const usualLongest = 512 << 20

// longest is how large a payload the server takes. It ends the connection at a larger one.
func (sh *shard) longest(ctx context.Context) int64 {
	limit := func(name string, usual int64) int64 {
		reply, _ := sh.do(ctx, "CONFIG", "GET", name) // a cloud's server does not tell
		if n, err := strconv.ParseInt(text(fields(reply)[name]), 10, 64); err == nil {
			return n
		}
		return usual
	}
	return min(limit("proto-max-bulk-len", usualLongest), limit("client-query-buffer-limit", 2*usualLongest))
}

func (s *Side) shorterThan(ctx context.Context, longest int64) error {
	return s.all(ctx, func(b batch) error {
		sizes, err := b.sizes(ctx)
		if err != nil {
			return err
		}
		for i, size := range sizes {
			if size < longest/2 {
				continue
			}
			values, err := batch{b.from, b.db, b.names[i : i+1]}.read(ctx)
			if err != nil {
				return err
			}
			if n := int64(len(values[0].payload)); n > longest {
				return fmt.Errorf("the value of %s has %d bytes, and the target takes %d in one command: raise proto-max-bulk-len and "+
					"client-query-buffer-limit in its config", Key{b.db, b.names[i]}, n, longest)
			}
		}
		return nil
	})
}
