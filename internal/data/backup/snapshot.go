package backup

import (
	"bufio"
	"cmp"
	"context"
	"io"
)

// ReadSnapshot streams the RDB file of a shard to read, without the commands that follow it. Each piece is verified
// after it was read, so on error the caller must discard its results.
func (r *Repo) ReadSnapshot(ctx context.Context, m *Manifest, shard int, read func(io.Reader) error) error {
	from, into := io.Pipe()
	copied := make(chan error, 1)
	go func() {
		ahead := bufio.NewWriterSize(into, 1<<20) // lets decryption run while read is busy
		err := cmp.Or(r.copyPieces(ctx, m.ID, m.Shards[shard].Base, ahead), ahead.Flush())
		into.CloseWithError(err)
		copied <- err
	}()
	err := read(from)
	from.CloseWithError(err)
	return cmp.Or(<-copied, err) // a wrong checksum explains a parser's error
}
