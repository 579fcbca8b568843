package keycopy

import "context"

// Clear removes all keys and functions of the side.
func (s *Side) Clear(ctx context.Context) error {
	return s.each(ctx, func(ctx context.Context, sh *shard) error {
		if _, err := sh.do(ctx, "FLUSHALL", "ASYNC"); err != nil {
			return err
		}
		if _, err := sh.do(ctx, "FUNCTION", "FLUSH"); !unknown(err) {
			return err
		}
		return nil
	})
}
