package tempserver

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/redfleet/redfleet/internal/text"
)

// unpack reads a compressed file, an archive or a pipe once, and returns the temporary file or directory that holds
// its content. The modification times are kept, because they decide between a server's AOF and its RDB file.
func (in *Input) unpack(ctx context.Context, path string) (unpacked string, err error) {
	if in.unpacked == nil {
		if in.unpacked, err = NewDir(in.options.Temp); err != nil {
			return "", err
		}
	}
	dir, err := os.MkdirTemp(in.unpacked.Path, "")
	if err != nil {
		return "", err
	}
	name, modified := cmp.Or(plainName(path), "data"), time.Now()
	if path == Stdin {
		name = "stdin"
	} else if stat, err := os.Stat(path); err == nil && stat.Mode().IsRegular() {
		modified = stat.ModTime()
	}
	stream := in.openStream(ctx, path)
	defer stream.Close()
	to := extractor{ctx, dir, in.unpacked.Fits}
	err = decompress(stream, func(content io.Reader, f format) error {
		switch unpacked = dir; f {
		case formatTar:
			return to.extractTar(content)
		case formatZip:
			return to.extractZip(content)
		case formatXZ, formatLZ4:
			return fmt.Errorf("%s compression is not supported; unpack it first, or pipe it in: "+
				"%[1]s -dc FILE | redfleet restore GROUP --from -", f)
		case formatGzip, formatZstd, formatBzip2:
			return errors.New("it is compressed twice; unpack it first")
		case formatUnknown:
			return fmt.Errorf("%w: it is neither an RDB file, an append-only file nor an archive", ErrRefused)
		}
		unpacked = filepath.Join(dir, name)
		return to.writeFile(name, content, modified)
	})
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return "", fmt.Errorf("%w: it is truncated; copy it again", ErrRefused)
	}
	return unpacked, err
}

// openStream returns a reader that fails when ctx ends, even while it waits for the writer of a pipe.
func (in *Input) openStream(ctx context.Context, path string) io.ReadCloser {
	out, into := io.Pipe()
	stop := context.AfterFunc(ctx, func() { into.CloseWithError(context.Cause(ctx)) })
	forward := func(from io.Reader) error {
		_, err := io.Copy(into, from)
		return err
	}
	go func() {
		defer stop()
		if path == Stdin {
			into.CloseWithError(forward(in.options.Stdin))
		} else {
			into.CloseWithError(withFile(path, forward))
		}
	}()
	return out
}

// extractor writes regular files below a directory.
type extractor struct {
	ctx  context.Context
	dir  string
	fits func(bytes int64) error
}

// countingReader counts the bytes that were read.
type countingReader struct {
	io.Reader
	count int64
}

func (r *countingReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	r.count += int64(n)
	return n, err
}

func (e extractor) extractTar(content io.Reader) error {
	const endMarker = 1024
	in := &countingReader{Reader: content}
	archive := tar.NewReader(in)
	for {
		before := in.count
		header, err := archive.Next()
		switch {
		case errors.Is(err, io.EOF) && in.count-before < endMarker: // package tar accepts an end between two files
			return io.ErrUnexpectedEOF
		case errors.Is(err, io.EOF):
			// Reading to the end also verifies the checksum of the compression.
			_, err := io.Copy(zeroesOnly{}, in)
			return err
		case err != nil:
			return err
		case header.Typeflag == tar.TypeXGlobalHeader:
			continue
		}
		if err := e.extractEntry(header.Name, header.FileInfo(), header.Linkname != "", archive); err != nil {
			return err
		}
	}
}

// zeroesOnly accepts the padding at the end of a tar archive.
type zeroesOnly struct{}

func (zeroesOnly) Write(p []byte) (int, error) {
	if len(bytes.Trim(p, "\x00")) > 0 {
		return 0, errors.New("more data follows the end of the archive; give each archive its own --from")
	}
	return len(p), nil
}

// extractZip needs the archive on disk, because its index is at the end.
func (e extractor) extractZip(content io.Reader) error {
	const name = ".archive.zip"
	if err := e.writeFile(name, content, time.Now()); err != nil {
		return err
	}
	defer os.Remove(filepath.Join(e.dir, name))
	archive, err := zip.OpenReader(filepath.Join(e.dir, name))
	if errors.Is(err, zip.ErrFormat) {
		return io.ErrUnexpectedEOF
	} else if err != nil {
		return err
	}
	defer archive.Close()
	for _, entry := range archive.File {
		file, err := entry.Open()
		if err == nil {
			err = errors.Join(e.extractEntry(entry.Name, entry.FileInfo(), false, file), file.Close())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (e extractor) extractEntry(name string, info fs.FileInfo, link bool, content io.Reader) error {
	const advice = "unpack the archive manually and pass the directory"
	switch {
	case !filepath.IsLocal(name):
		return fmt.Errorf("it contains the path %q, which points outside the archive; %s", name, advice)
	case link || info.Mode()&fs.ModeSymlink != 0:
		return fmt.Errorf("it contains the link %q; %s", name, advice)
	case !info.Mode().IsRegular():
		return nil
	}
	if err := e.fits(info.Size()); err != nil {
		return err
	}
	err := e.writeFile(name, content, info.ModTime())
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("it contains %q twice; %s", name, advice)
	}
	return err
}

// writeFile checks the free disk space as it writes, because the size of a stream is not known beforehand.
func (e extractor) writeFile(name string, content io.Reader, modified time.Time) error {
	const chunk = 16 << 20
	path := filepath.Join(e.dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	out, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	for written := int64(0); err == nil; written += chunk {
		if err = e.fits(chunk); errors.Is(err, ErrNoSpace) {
			err = fmt.Errorf("%w: the disk is nearly full after unpacking %s; set TMPDIR to a directory on a larger disk",
				ErrNoSpace, text.Bytes(written))
		} else if err = cmp.Or(err, context.Cause(e.ctx)); err == nil {
			_, err = io.CopyN(out, content, chunk)
		}
	}
	if errors.Is(err, io.EOF) {
		err = os.Chtimes(path, modified, modified)
	}
	return errors.Join(err, out.Close())
}
