package redis

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// PasswordRule returns the ACL rule that adds a password by its hash.
func PasswordRule(password string) string { return fmt.Sprintf("#%x", digestOf(password)) }

// AcceptAlso adds passwords to the default user. CONFIG SET requirepass would remove the existing
// ones (hazard C1).
func (c conn) AcceptAlso(ctx context.Context, passwords ...string) error {
	return c.accept(ctx, command("ACL", "SETUSER", "default"), passwords)
}

// AcceptOnly atomically replaces the default user's passwords. Clients stay logged in.
func (c conn) AcceptOnly(ctx context.Context, passwords ...string) error {
	return c.accept(ctx, command("ACL", "SETUSER", "default", "resetpass"), passwords)
}

// RequirePassword gives an open default user passwords, and closes its other connections, which would stay logged in.
// Replicas and sentinels that use it reconnect.
func (s *Server) RequirePassword(ctx context.Context, passwords ...string) error {
	_, err := s.transaction(ctx, "ACL SETUSER", [][]any{
		withPasswords(command("ACL", "SETUSER", "default", "resetpass"), passwords),
		command("CONFIG", "SET", "protected-mode", "yes"),
		command("CLIENT", "KILL", "USER", "default"),
	})
	return err
}

func (c conn) accept(ctx context.Context, args []any, passwords []string) error {
	_, err := c.do(ctx, withPasswords(args, passwords)...)
	return err
}

func withPasswords(args []any, passwords []string) []any {
	for _, p := range passwords {
		args = append(args, PasswordRule(p))
	}
	return args
}

// SetAuthPass sets the sentinel's password for a master's servers. Since Redis 7.0 this makes it
// reconnect.
func (s *SentinelClient) SetAuthPass(ctx context.Context, master, password string) error {
	return s.setSecret(ctx, "SENTINEL SET auth-pass", password, "SENTINEL", "SET", master, "auth-pass", password)
}

// SetSentinelPass is like SetAuthPass for connections to other sentinels.
func (s *SentinelClient) SetSentinelPass(ctx context.Context, password string) error {
	return s.setSecret(ctx, "SENTINEL CONFIG SET sentinel-pass", password, "SENTINEL", "CONFIG", "SET", "sentinel-pass", password)
}

func (s *SentinelClient) setSecret(ctx context.Context, what, password string, args ...any) error {
	err := s.client.Do(ctx, args...).Err()
	if isReply(err) && strings.Contains(err.Error(), password) {
		return redactedError{fmt.Sprintf("%s on %s was refused; the reply repeats the value and is not shown", what, s.addr), err}
	}
	return s.wrapError(what, err)
}

// FlushConfig rewrites sentinel.conf.
func (s *SentinelClient) FlushConfig(ctx context.Context) error {
	_, err := s.do(ctx, "SENTINEL", "FLUSHCONFIG")
	return err
}

// FailedLogins returns the hosts with a failed login in the given period. ACL LOG merges failures
// less than a minute apart and keeps only the newest address, so poll often to see more.
func (c conn) FailedLogins(ctx context.Context, within time.Duration) ([]string, error) {
	reply, err := c.do(ctx, "ACL", "LOG")
	if err != nil {
		return nil, err
	}
	entries, _ := reply.([]any)
	var hosts []string
	for _, entry := range entries {
		list, _ := entry.([]any)
		of := map[string]string{}
		for i := 0; i+1 < len(list); i += 2 {
			of[text(list[i])] = text(list[i+1])
		}
		age, err := strconv.ParseFloat(of["age-seconds"], 64)
		if of["reason"] != "auth" || err != nil || age > within.Seconds() {
			continue
		}
		_, rest, _ := strings.Cut(of["client-info"], " addr=")
		addr, _, _ := strings.Cut(rest, " ")
		if host, _, err := net.SplitHostPort(addr); err == nil {
			hosts = append(hosts, fleet.Host(host))
		}
	}
	return hosts, nil
}
