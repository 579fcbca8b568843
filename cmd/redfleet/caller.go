package main

import (
	"cmp"
	"context"
	"fmt"
	"os/user"
	"strings"

	"github.com/redfleet/redfleet/coordinator/api"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// apiCall is a command that a coordinator runs for an API caller, with the caller's token and
// files. The coordinator supplies only the fleet key, and no API command reveals a password.
type apiCall struct {
	api.Call
	keyFile string
	// witness names the coordinator. own is its client, used only for the audit log.
	witness string
	own     *consul.Client
}

type apiCallKey struct{}

// calledBy returns the API call in ctx, or nil for a local command.
func calledBy(ctx context.Context) *apiCall {
	s, _ := ctx.Value(apiCallKey{}).(*apiCall)
	return s
}

// run executes the call's command line in the coordinator's process.
func (s apiCall) run(ctx context.Context, call api.Call) api.End {
	s.Call = call
	root := newRoot(call.Out, call.Err)
	root.SetIn(call.In)
	root.SetArgs(call.Words)
	cmd, err := root.ExecuteContextC(context.WithValue(ctx, apiCallKey{}, &s))
	return endOf(cmd, err)
}

// who returns the name of the user or API caller.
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

// filesOf returns a reader for the API caller's files, or nil for a local command.
func filesOf(ctx context.Context) secret.Files {
	s := calledBy(ctx)
	if s == nil {
		return nil
	}
	return func(name string) ([]byte, error) {
		text, sent := s.Files[name]
		if !sent { // do not echo the name: it may be the password or spec itself
			return nil, fmt.Errorf(`the request refers to a file that is not among its %s; a coordinator does not read local files, so send the content under that name in "files"`, count(len(s.Files), "file"))
		}
		if len(text) > textfile.MaxSize {
			return nil, fmt.Errorf("%s is larger than the limit of %d bytes", name, textfile.MaxSize)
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
