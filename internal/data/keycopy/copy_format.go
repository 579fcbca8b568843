package keycopy

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
)

// A DUMP payload is a type byte, the value, and a footer with the RDB version and a checksum. The type byte alone
// determines how the value is encoded. Redis and Valkey share the versions up to 11 and the types that those define.
// Since Redis 7.4 (version 12) and Valkey 9 (version 80), each gives higher type numbers its own meaning.
const (
	// portableVersion is accepted by Redis 5.0 and later, and by every Valkey.
	portableVersion    = 9
	lastSharedVersion  = 11
	firstValkeyVersion = 80
	lastSharedType     = 21
)

// noChecksum ends a payload whose checksum is computed only if it is sent.
const noChecksum = "\x00\x00\x00\x00\x00\x00\x00\x00"

func versionOf(payload string) uint16 {
	return binary.LittleEndian.Uint16([]byte(payload[len(payload)-footer:]))
}

// withFooter appends a version and the checksum to a type byte and value.
func (sh *shard) withFooter(value string, version uint16) string {
	payload := binary.LittleEndian.AppendUint16(append(make([]byte, 0, len(value)+footer), value...), version)
	return string(binary.LittleEndian.AppendUint64(payload, rdb.Checksum(0, sh.crc, payload)))
}

// isForeign reports whether a version exists only in the engine that the server does not run.
func (sh *shard) isForeign(version uint16) bool {
	isValkey := strings.HasPrefix(sh.began.engine(), fleet.EngineValkey)
	return version > lastSharedVersion && isValkey != (version >= firstValkeyVersion)
}

// convert makes a payload ready for the server. It relabels one from a source whose version the server rejects. The
// server still rejects a type that it does not know. A type that it could mistake for one of its own keeps its version.
func (sh *shard) convert(from *shard, payload string) string {
	version := versionOf(payload)
	if sh.converts[from] && (payload[0] <= lastSharedType || !sh.isForeign(version)) {
		version = portableVersion
	} else if !strings.HasSuffix(payload, noChecksum) {
		return payload
	}
	return sh.withFooter(payload[:len(payload)-footer], version)
}

// format returns the RDB version of a small sample key's payload, or 0 if the server is empty.
func (sh *shard) format(ctx context.Context) (version uint16, err error) {
	found := errors.New("found")
	err = (&Side{shards: []*shard{sh}}).walkAll(ctx, func(b batch) error {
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
		version = versionOf(values[0].payload)
		return found
	})
	if errors.Is(err, found) {
		err = nil
	}
	return version, err
}

// tryRestore checks that the server can parse a payload. The expiry is in the past, so no key is
// created.
func (sh *shard) tryRestore(ctx context.Context, payload string) error {
	_, err := sh.do(ctx, "RESTORE", sh.ownKey("probe"), 1, payload, "REPLACE", "ABSTTL")
	return err
}

// checkReadsVersion returns ErrNewer if the server rejects payloads of a version.
func (sh *shard) checkReadsVersion(ctx context.Context, source *shard, version uint16) error {
	if version == 0 {
		return nil
	}
	err := sh.tryRestore(ctx, sh.withFooter("\x00\x01x", version))
	rejected := refusedAsNewer(err)
	if isOOM(err) { // a full server rejects RESTORE, but its own keys show its version
		var own uint16
		own, err = sh.format(ctx)
		rejected = own != 0 && (version > own || sh.isForeign(version))
	}
	if rejected {
		return newerFormatError(source, sh)
	}
	return err
}

func refusedAsNewer(err error) bool {
	return err != nil && strings.Contains(err.Error(), "DUMP payload version")
}

// refusedAsUnreadable reports whether RESTORE rejected the version or the type of a payload.
func refusedAsUnreadable(err error) bool {
	return refusedAsNewer(err) || err != nil && strings.Contains(err.Error(), "Bad data format")
}

func newerFormatError(from, to *shard) error {
	return fmt.Errorf("%w: %s runs %s, which cannot read the values of %s",
		ErrNewer, to.server, to.began.engine(), from.began.engine())
}
