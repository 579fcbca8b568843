package redis

import "context"

// SetOption sets a master option on this sentinel only (hazard S7). It persists in sentinel.conf.
func (s *SentinelClient) SetOption(ctx context.Context, master, name, value string) error {
	_, err := s.do(ctx, "SENTINEL", "SET", master, name, value)
	return err
}
