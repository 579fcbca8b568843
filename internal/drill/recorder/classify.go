package recorder

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"syscall"

	"github.com/redfleet/redfleet/internal/drill/history"
)

// classify maps a go-redis error to its class. Redis errors are identified by their first word.
func classify(err error) history.Class {
	if err == nil {
		return history.OK
	}
	for cause := err; cause != nil; cause = errors.Unwrap(cause) {
		if strings.HasPrefix(cause.Error(), "MASTERDOWN redfleet proxy: the command was not sent") {
			return history.Unsent
		}
		word, _, _ := strings.Cut(cause.Error(), " ")
		if class, known := replies()[word]; known {
			return class
		}
	}
	var timeout net.Error
	switch text := err.Error(); {
	case strings.Contains(text, "all sentinels specified"), strings.Contains(text, "sentinels are unreachable"):
		return history.NoMaster
	case errors.Is(err, syscall.ECONNREFUSED):
		return history.Refused
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &timeout) && timeout.Timeout(), strings.Contains(text, "pool timeout"):
		return history.Timeout
	case errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE),
		errors.Is(err, net.ErrClosed), errors.Is(err, io.ErrUnexpectedEOF):
		return history.Broken
	}
	return history.Other
}

// outcome classifies a pipelined command by its own error or, if it has no reply, by the
// pipeline's. go-redis sets no command error when dialing fails.
func outcome(own error, answered bool, whole error) history.Class {
	switch {
	case own != nil:
		return classify(own)
	case answered:
		return history.OK
	case whole != nil:
		return classify(whole)
	}
	return history.Other
}

// replies maps Redis error prefixes to classes.
func replies() map[string]history.Class {
	return map[string]history.Class{
		"READONLY":    history.ReadOnly,
		"NOREPLICAS":  history.NoReplicas,
		"LOADING":     history.Loading,
		"MASTERDOWN":  history.MasterDown,
		"INDOUBT":     history.InDoubt,
		"MISCONF":     history.NotWritable,
		"MOVED":       history.Moved,
		"CLUSTERDOWN": history.ClusterDown,
		"WRONGPASS":   history.Credentials,
		"NOAUTH":      history.Credentials,
		"NOPERM":      history.Credentials,
	}
}
