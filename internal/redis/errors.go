package redis

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Error classes for errors.Is. Any other error is an unexpected reply, with the instance's text.
var (
	// ErrUnreachable means a connection failure or timeout.
	ErrUnreachable = errors.New(fleet.NotReachable)
	// ErrAuth means the instance rejects the password or expects none.
	ErrAuth = errors.New("password refused")
	// ErrLoading means the dataset is still loading.
	ErrLoading = errors.New("loading its dataset")
	// ErrLinkDown means a replica refuses commands until it is linked to its master; see ServeStale.
	ErrLinkDown = errors.New("not linked to its master")
	// ErrReadOnly means a replica rejected a write.
	ErrReadOnly = errors.New("read-only replica")
	// ErrMoved means another cluster node serves the key.
	ErrMoved = errors.New("served elsewhere")
	// ErrNoMaster means the sentinel does not monitor that name.
	ErrNoMaster = errors.New("no master of that name")
	// ErrNoQuorum means CKQUORUM found too few sentinels.
	ErrNoQuorum = errors.New("no quorum")
	// ErrNoGoodReplica means the sentinel has no replica to promote.
	ErrNoGoodReplica = errors.New("no replica to promote")
	// ErrInProgress means a failover is already running.
	ErrInProgress = errors.New("failover in progress")
)

// deniedError is ErrAuth for a user who is logged in, but may not run the command.
type deniedError struct{}

func (deniedError) Error() string { return "permission denied" }
func (deniedError) Unwrap() error { return ErrAuth }

// replyErrors classifies error replies by prefix.
var replyErrors = []struct {
	prefix string
	class  error
}{
	{"NOAUTH", ErrAuth},
	{"WRONGPASS", ErrAuth},
	{"NOPERM", deniedError{}},
	{"ERR invalid password", ErrAuth},
	{"ERR AUTH <password> called without any password", ErrAuth},
	{"LOADING", ErrLoading},
	{"MASTERDOWN Link with MASTER is down", ErrLinkDown},
	{"READONLY", ErrReadOnly},
	{"MOVED", ErrMoved},
	{"ERR No such master", ErrNoMaster},
	{"NOQUORUM", ErrNoQuorum},
	{"NOGOODSLAVE", ErrNoGoodReplica},
	{"INPROG", ErrInProgress},
}

// isReply reports whether err is an error reply rather than a network error.
func isReply(err error) bool {
	var reply goredis.Error
	return errors.As(err, &reply)
}

// ErrorReply returns the code of the error reply in err, such as "BUSY", or all of a reply with the generic code ERR.
// It returns "" if the instance did not reply.
func ErrorReply(err error) string {
	var text string
	if reply, ok := errors.AsType[goredis.Error](err); ok {
		text = reply.Error()
	} else if rejected, ok := errors.AsType[rejectedError](err); ok {
		text = string(rejected)
	}
	if code, _, _ := strings.Cut(text, " "); code != "ERR" {
		return code
	}
	return text
}

// rejectedError is the reply with which an instance closes a new connection. It matches ErrUnreachable.
type rejectedError string

func (e rejectedError) Error() string      { return string(e) }
func (rejectedError) Is(target error) bool { return target == ErrUnreachable }

// rejectionHook returns a rejectedError at maxclients. go-redis would take the reply to mean that HELLO is not
// supported, send AUTH, and report only the closed connection.
type rejectionHook struct{}

func (rejectionHook) DialHook(next goredis.DialHook) goredis.DialHook { return next }

func (rejectionHook) ProcessPipelineHook(next goredis.ProcessPipelineHook) goredis.ProcessPipelineHook {
	return next
}

func (rejectionHook) ProcessHook(next goredis.ProcessHook) goredis.ProcessHook {
	return func(ctx context.Context, cmd goredis.Cmder) error {
		err := next(ctx, cmd)
		if err != nil && cmd.Name() == "hello" && strings.HasPrefix(err.Error(), "ERR max number of clients") {
			return rejectedError(err.Error())
		}
		return err
	}
}

// redactedError wraps an error reply and redacts its text.
type redactedError struct {
	text  string
	reply error
}

func (e redactedError) Error() string { return e.text }
func (e redactedError) Unwrap() error { return e.reply }

// wrapError wraps err with its class, the command and the address.
func (c conn) wrapError(what string, err error) error {
	if err == nil {
		return nil
	}
	switch {
	case isReply(err):
		text := strings.TrimPrefix(err.Error(), "failed to authenticate: ")
		for _, known := range replyErrors {
			if strings.HasPrefix(text, known.prefix) {
				return fmt.Errorf("%s on %s: %w: %w", what, c.addr, known.class, err)
			}
		}
		return fmt.Errorf("%s on %s: %w", what, c.addr, err)
	case errors.Is(err, context.Canceled), errors.As(err, new(rejectedError)):
		return fmt.Errorf("%s on %s: %w", what, c.addr, err)
	default:
		return fmt.Errorf("%s on %s: %w: %w", what, c.addr, ErrUnreachable, withoutPort(err))
	}
}

func closedByPeer(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET)
}

// withoutPort strips the addresses from a network error, so the ephemeral port does not change each
// report.
func withoutPort(err error) error {
	if op := (*net.OpError)(nil); errors.As(err, &op) {
		return op.Err
	}
	return err
}
