package redis

import "context"

// SetOption changes one option of a master, on this sentinel alone (hazard S7). It is kept in sentinel.conf.
func (s *SentinelClient) SetOption(ctx context.Context, master, name, value string) error {
	_, err := s.do(ctx, "SENTINEL", "SET", master, name, value)
	return err
}
