package tempserver

import (
	"context"
	"fmt"
	"io"
	"path/filepath"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/format/rdb"
)

// Save writes the server's data as an RDB file in the format of its engine.
func (s *Server) Save(ctx context.Context, to io.Writer) error {
	const noTimeout = -1 // the server is killed when ctx ends
	err := s.withClient(ctx, noTimeout, func(client *goredis.Client) error { return client.Save(ctx).Err() })
	if ctx.Err() != nil {
		return context.Cause(ctx)
	} else if err != nil {
		return fmt.Errorf("%s cannot write a snapshot (%w; %s); check the free space in %s, or set TMPDIR",
			s.Engine, err, s.failureReason(), filepath.Dir(s.dir.Path))
	}
	return withFile(filepath.Join(s.dir.Path, rdb.DefaultNames().RDB), func(in io.Reader) error {
		_, err := io.Copy(to, in)
		return err
	})
}
