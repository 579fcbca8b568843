package backup

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"path/filepath"
	"sync"

	"github.com/klauspost/compress/zstd"

	"github.com/redfleet/redfleet/internal/security/secret"
)

// zstdWindow is the zstd window size, roughly the memory used per shard.
const zstdWindow = 1 << 20

// pieceWriter writes pieces to a local directory, creating each on its first byte.
type pieceWriter struct {
	key secret.Key
	dir string
	// The pieces are called name.00000 and so on, and hold up to most bytes each.
	name    string
	maxSize int64

	done  []Piece
	count int
	zstd  *zstd.Encoder
	// file is nil between two pieces.
	file      *os.File
	encrypted io.WriteCloser
	sum       *checksumWriter
	plain     int64
}

func (p *pieceWriter) Write(b []byte) (n int, err error) {
	for n < len(b) && err == nil {
		if p.file == nil {
			if err = p.begin(); err != nil {
				break
			}
		}
		var took int
		took, err = p.zstd.Write(b[n : n+int(min(int64(len(b)-n), p.maxSize-p.plain))])
		n, p.plain = n+took, p.plain+int64(took)
		if err == nil && p.plain == p.maxSize {
			err = p.end()
		}
	}
	return n, localError(err)
}

func (p *pieceWriter) begin() (err error) {
	if p.zstd == nil {
		p.zstd, err = zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
			zstd.WithWindowSize(zstdWindow), zstd.WithEncoderCRC(false))
		if err != nil {
			return err
		}
	}
	file, err := os.OpenFile(filepath.Join(p.dir, fmt.Sprintf("%s.%05d", p.name, p.count)), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	p.count, p.plain, p.sum = p.count+1, 0, newChecksumWriter()
	if p.encrypted, err = p.key.EncryptingWriter(io.MultiWriter(file, p.sum)); err != nil {
		return errors.Join(err, file.Close())
	}
	p.file = file
	p.zstd.Reset(p.encrypted)
	return nil
}

// end closes the current piece. It skips fsync, since a resumed upload verifies pieces.
func (p *pieceWriter) end() error {
	if p.file == nil {
		return nil
	}
	err := cmp.Or(p.zstd.Close(), p.encrypted.Close(), p.file.Close())
	p.done = append(p.done, Piece{Name: filepath.Base(p.file.Name()), Size: p.sum.size, SHA256: p.sum.String(), Plain: p.plain})
	p.file = nil
	return err
}

// takePieces returns the pieces since the last call.
func (p *pieceWriter) takePieces() ([]Piece, error) {
	err := p.end()
	done := p.done
	p.done = nil
	return done, localError(err)
}

// errLocal marks errors of the local disk.
var errLocal = errors.New("local disk error")

func localError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", errLocal, err)
}

// checksumWriter is a writer that computes a checksum.
type checksumWriter struct {
	hash hash.Hash
	size int64
}

func newChecksumWriter() *checksumWriter { return &checksumWriter{hash: sha256.New()} }

func (w *checksumWriter) Write(b []byte) (int, error) {
	w.size += int64(len(b))
	return w.hash.Write(b)
}

func (w *checksumWriter) String() string { return hex.EncodeToString(w.hash.Sum(nil)) }

// check compares the size and checksum with p.
func (w *checksumWriter) check(name string, p Piece) error {
	switch {
	case w.size != p.Size:
		return wrongSize(name, w.size, p.Size)
	case w.String() != p.SHA256:
		return damaged(name, "its checksum does not match")
	}
	return nil
}

func wrongSize(name string, has, want int64) error {
	return damaged(name, fmt.Sprintf("it has %d bytes, expected %d", has, want))
}

// unpack passes a piece's plaintext to use. The checksum is verified afterwards, so on error the
// caller must discard use's output.
func (r *Repo) unpack(name string, p Piece, from io.Reader, use func(io.Reader) error) error {
	sum := newChecksumWriter()
	// The checksum can take as long as all the rest, so it is computed alongside.
	stored, toSum := io.Pipe()
	var summing sync.WaitGroup
	summing.Go(func() { _, _ = io.CopyBuffer(sum, stored, make([]byte, 128<<10)) }) // neither end fails
	recorder := &errorRecorder{Reader: io.TeeReader(from, toSum)}
	err := func() error {
		opened, err := r.key.DecryptingReader(recorder)
		if err != nil {
			return err
		}
		plain, err := zstd.NewReader(opened, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(8*zstdWindow))
		if err != nil {
			return err
		}
		defer plain.Close()
		return use(io.LimitReader(plain, p.Plain))
	}()
	_, _ = io.Copy(io.Discard, recorder) // it records the error
	_ = toSum.Close()
	summing.Wait()
	if recorder.err != nil {
		return fmt.Errorf("reading %s: %w", name, recorder.err)
	}
	return cmp.Or(sum.check(name, p), err)
}

// errorRecorder records a reader's error, which decoders would replace with their own.
type errorRecorder struct {
	io.Reader
	err error
}

func (r *errorRecorder) Read(b []byte) (int, error) {
	count, err := r.Reader.Read(b)
	if !errors.Is(err, io.EOF) {
		r.err = cmp.Or(r.err, err)
	}
	return count, err
}
