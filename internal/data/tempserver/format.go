package tempserver

import (
	"bufio"
	"compress/bzip2"
	"compress/gzip"
	"errors"
	"io"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/klauspost/compress/zstd"
)

// format is the kind of a file, detected by its first bytes.
type format string

const (
	formatUnknown format = ""
	formatEmpty   format = "empty"
	formatRDB     format = "RDB"
	formatAOF     format = "AOF"
	formatTar     format = "tar"
	formatZip     format = "zip"
	formatGzip    format = "gzip"
	formatZstd    format = "zstd"
	formatBzip2   format = "bzip2"
	// These are recognized only to say how to unpack them.
	formatXZ  format = "xz"
	formatLZ4 format = "lz4"
)

func (f format) packed() bool {
	return f != formatUnknown && f != formatEmpty && f != formatRDB && f != formatAOF
}

var (
	rdbMagic          = regexp.MustCompile(`^(REDIS\d{4}|VALKEY\d{3})`)
	compressionSuffix = regexp.MustCompile(`(?i)\.(gz|gzip|zst|zstd|bz2|xz|lz4)$`)
)

// plainName returns the name of a file without the suffix that compression added.
func plainName(path string) string {
	name := compressionSuffix.ReplaceAllString(filepath.Base(path), "")
	if stem, found := strings.CutSuffix(name, ".tgz"); found {
		return stem + ".tar"
	}
	return name
}

// detectFormat identifies the format without consuming input.
func detectFormat(in *bufio.Reader) (format, error) {
	const tarMagicAt = 257
	head, err := in.Peek(tarMagicAt + len("ustar\x00"))
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return formatUnknown, err
	case len(head) == 0:
		return formatEmpty, nil
	case rdbMagic.Match(head):
		return formatRDB, nil
	case err == nil && strings.TrimRight(string(head[tarMagicAt:]), " \x00") == "ustar" && head[tarMagicAt-1] == 0:
		return formatTar, nil
	}
	for magic, f := range map[string]format{
		"*": formatAOF, timestampPrefix: formatAOF, "PK\x03\x04": formatZip, "\x1f\x8b": formatGzip, "BZh": formatBzip2,
		"\x28\xb5\x2f\xfd": formatZstd, "\x50\x2a\x4d\x18": formatZstd, // pzstd begins with a skippable frame
		"\xfd7zXZ": formatXZ, "\x04\x22\x4d\x18": formatLZ4,
	} {
		if strings.HasPrefix(string(head), magic) {
			return f, nil
		}
	}
	return formatUnknown, nil
}

func formatOfFile(path string) (f format, err error) {
	err = withFile(path, func(in io.Reader) error {
		f, err = detectFormat(bufio.NewReader(in))
		return err
	})
	return f, err
}

// innerFormat returns the format of a file after decompression, or formatUnknown if it cannot be read.
func innerFormat(path string) (f format) {
	_ = withFile(path, func(in io.Reader) error {
		return decompress(in, func(_ io.Reader, inner format) error {
			f = inner
			return nil
		})
	})
	return f
}

// decompress calls read with the content of in and its format, after removing one layer of compression if it has one.
func decompress(in io.Reader, read func(io.Reader, format) error) error {
	buffered := bufio.NewReaderSize(in, 1<<16)
	outer, err := detectFormat(buffered)
	if err != nil {
		return err
	}
	var plain io.Reader
	switch outer {
	case formatGzip:
		plain, err = gzip.NewReader(buffered)
	case formatBzip2:
		plain = bzip2.NewReader(buffered)
	case formatZstd:
		const longestWindow = 1 << 31 // zstd --long=31
		var decoder *zstd.Decoder
		if decoder, err = zstd.NewReader(buffered, zstd.WithDecoderMaxWindow(longestWindow)); err == nil {
			defer decoder.Close()
		}
		plain = decoder
	default:
		return read(buffered, outer)
	}
	if err != nil {
		return err
	}
	buffered = bufio.NewReaderSize(plain, 1<<16)
	inner, err := detectFormat(buffered)
	if err != nil {
		return err
	}
	return read(buffered, inner)
}
