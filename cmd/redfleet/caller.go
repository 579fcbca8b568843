package main

import (
	"cmp"
	"context"
	"fmt"
	"os/user"
	"strings"

	"github.com/redfleet/redfleet/coordinator/api"
	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/secret"
	"github.com/redfleet/redfleet/internal/textfile"
)

// apiCall is a verb that a coordinator runs for a caller of its API. It has the caller's token and the
// caller's files, and of the coordinator's own the fleet's key alone, with which no verb that is offered shows a password.
type apiCall struct {
	api.Call
	keyFile string
	// witness is the coordinator, and own its client, which writes the audit log and nothing else.
	witness string
	own     *consul.Client
}

type apiCallKey struct{}

// calledBy is nil for a verb that was typed on this machine.
func calledBy(ctx context.Context) *apiCall {
	s, _ := ctx.Value(apiCallKey{}).(*apiCall)
	return s
}

// run is the whole program once more, in the coordinator's process.
func (s apiCall) run(ctx context.Context, call api.Call) api.End {
	s.Call = call
	root := newRoot(call.Out, call.Err)
	root.SetIn(call.In)
	root.SetArgs(call.Words)
	cmd, err := root.ExecuteContextC(context.WithValue(ctx, apiCallKey{}, &s))
	return endOf(cmd, err)
}

// who gave the command.
func who(ctx context.Context) string {
	if s := calledBy(ctx); s != nil {
		return cmp.Or(s.Holder.Name, s.Holder.Accessor, s.Via+" at "+s.From)
	}
	u, err := user.Current()
	if err != nil {
		return ""
	}
	return u.Username
}

// filesOf has the files of who gave the command.
func filesOf(ctx context.Context) secret.Files {
	s := calledBy(ctx)
	if s == nil {
		return nil
	}
	return func(name string) ([]byte, error) {
		text, sent := s.Files[name]
		if !sent { // the name is not repeated: it may be the password, or the spec itself
			return nil, fmt.Errorf(`the call names a file that is not among its %s; a coordinator opens none of its own: send the text in "files", under that name`, count(len(s.Files), "file"))
		}
		if len(text) > textfile.MaxSize {
			return nil, fmt.Errorf("%s is larger than %d bytes, the most that is read of such a file", name, textfile.MaxSize)
		}
		return []byte(strings.TrimPrefix(text, "\ufeff")), nil
	}
}

// readFile reads a spec or a plan.
func readFile(ctx context.Context, name string) ([]byte, error) {
	if files := filesOf(ctx); files != nil {
		return files(name)
	}
	return textfile.Read(name)
}
