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

// PasswordRule is the ACL rule that lets a password in. It has only its hash.
func PasswordRule(password string) string { return fmt.Sprintf("#%x", digestOf(password)) }

// AcceptAlso has the default user take these passwords beside those that it has. CONFIG SET
// requirepass would take those away (hazard C1).
func (c conn) AcceptAlso(ctx context.Context, passwords ...string) error {
	return c.accept(ctx, command("ACL", "SETUSER", "default"), passwords)
}

// AcceptOnly has it take these and no others, in one step. Who is logged in stays so.
func (c conn) AcceptOnly(ctx context.Context, passwords ...string) error {
	return c.accept(ctx, command("ACL", "SETUSER", "default", "resetpass"), passwords)
}

func (c conn) accept(ctx context.Context, args []any, passwords []string) error {
	for _, p := range passwords {
		args = append(args, PasswordRule(p))
	}
	_, err := c.do(ctx, args...)
	return err
}

// SetAuthPass sets what the sentinel shows the servers of a master. From Redis 7.0 on it
// connects to them anew.
func (s *SentinelClient) SetAuthPass(ctx context.Context, master, password string) error {
	return s.setSecret(ctx, "SENTINEL SET auth-pass", password, "SENTINEL", "SET", master, "auth-pass", password)
}

// SetSentinelPass sets what it shows the other sentinels, likewise.
func (s *SentinelClient) SetSentinelPass(ctx context.Context, password string) error {
	return s.setSecret(ctx, "SENTINEL CONFIG SET sentinel-pass", password, "SENTINEL", "CONFIG", "SET", "sentinel-pass", password)
}

func (s *SentinelClient) setSecret(ctx context.Context, what, password string, args ...any) error {
	err := s.client.Do(ctx, args...).Err()
	if isReply(err) && strings.Contains(err.Error(), password) {
		return unshown{fmt.Sprintf("%s on %s was refused; the reply repeats the value and is not shown", what, s.addr), err}
	}
	return s.fail(what, err)
}

// FlushConfig has the sentinel write its sentinel.conf.
func (s *SentinelClient) FlushConfig(ctx context.Context) error {
	_, err := s.do(ctx, "SENTINEL", "FLUSHCONFIG")
	return err
}

// FailedLogins are the hosts from which a login failed within the last while. ACL LOG keeps one
// entry for all failures that follow each other within a minute, with the newest address alone:
// who wants more than that asks often.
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
