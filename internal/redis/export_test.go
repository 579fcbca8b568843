package redis

import "context"

// CKQuorum returns ErrNoQuorum unless enough sentinels respond for the quorum and a majority. It
// checks only sentinels (hazard S6), and is unreliable for a seeded peer until down-after has
// passed (S21).
func (s *SentinelClient) CKQuorum(ctx context.Context, master string) error {
	_, err := s.do(ctx, "SENTINEL", "CKQUORUM", master)
	return err
}

// MyID returns the sentinel's ID, 40 hex digits.
func (s *SentinelClient) MyID(ctx context.Context) (string, error) {
	reply, err := s.do(ctx, "SENTINEL", "MYID")
	if err != nil {
		return "", err
	}
	return text(reply), nil
}
