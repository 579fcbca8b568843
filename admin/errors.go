package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/redfleet/redfleet/admin/join"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/policy"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// The exit codes, which scripts rely on; docs/reference/cli.md lists them.
const (
	ExitOK          = 0
	ExitFailed      = 1
	ExitPending     = 2
	ExitCheckFailed = 3
	ExitHalted      = 4
	ExitLocked      = 5
	ExitUnreachable = 6
	ExitUsage       = 64
)

// ErrNotConfirmed means that the operator declined a prompt.
var ErrNotConfirmed = errors.New("nothing was changed; use --yes to skip the confirmation prompt")

// Error is the failure of a command.
type Error struct {
	// Code is the exit code.
	Code int
	// Err is nil if the result explains the failure.
	Err error
	// Next, if set, is what the operator can do about it.
	Next string
}

// Error returns the message without the code.
func (e *Error) Error() string {
	if e.Err == nil {
		return ""
	}
	return e.Err.Error()
}

// Unwrap returns the underlying error.
func (e *Error) Unwrap() error { return e.Err }

// InvalidSpecError means that a spec has errors. The command has already reported each of them as progress.
type InvalidSpecError struct {
	Source string
	// Problems start with their position in the source.
	Problems []string
}

func (e *InvalidSpecError) Error() string {
	return fmt.Sprintf("%s cannot be used: %s; nothing was changed", e.Source, text.Count(len(e.Problems), "error"))
}

// WithCode attaches an exit code to err, which may be nil.
func WithCode(code int, err error) error { return &Error{Code: code, Err: err} }

// Usagef formats a usage error.
func Usagef(format string, args ...any) error {
	return WithCode(ExitUsage, fmt.Errorf(format, args...))
}

// ExitCode returns err's explicit exit code, or derives one from its cause.
func ExitCode(err error) int {
	var own *Error
	switch {
	case err == nil:
		return ExitOK
	case errors.As(err, &own):
		return own.Code
	case errors.Is(err, consul.ErrConflict):
		return ExitLocked
	case errors.Is(err, consul.ErrUnavailable), errors.Is(err, context.DeadlineExceeded):
		return ExitUnreachable
	default:
		return ExitFailed
	}
}

// Explain returns the exit code and the next step for an error of the command in the fleet name.
func Explain(err error, command, name string) *Error {
	var own *Error
	if errors.As(err, &own) && own.Next != "" {
		return &Error{Code: own.Code, Err: err, Next: own.Next}
	}
	return &Error{Code: ExitCode(err), Err: err, Next: nextStep(err, command, name)}
}

// nextStep returns advice for a Consul permission error: the policy with the missing permission and
// the command that grants it. It returns "" for other errors.
func nextStep(err error, command, name string) string {
	var token *join.TokenError
	if !errors.Is(err, consul.ErrDenied) || errors.As(err, &token) { // a TokenError has its own advice
		return ""
	}
	var lacking *roleError
	if errors.As(err, &lacking) {
		return "use a Consul management token to create a token with that role: " + TokenCommand(lacking.needs, lacking.group)
	}
	var d *consul.DeniedError
	if !errors.As(err, &d) {
		return "pass a valid Consul token with --token-file; `redfleet init --consul ADDRESS` creates one for each role"
	}
	if len(d.Rights) > 0 && d.Rights[0].Resource == "acl" {
		return "pass a management token with --token-file, or omit --consul to print the consul commands for an administrator to run"
	}
	name = cmp.Or(deniedFleet(d.Rights), name)
	if v, known := rbac.Named(command); known && v.Needs == rbac.Viewer {
		return policyAdvice(name, d) + fmt.Sprintf("\n      This needs the role viewer; create a personal token with: %s", TokenCommand(v.Needs, ""))
	}
	return policyAdvice(name, d)
}

// policyAdvice returns advice naming the redfleet init policy with the missing permission.
func policyAdvice(name string, d *consul.DeniedError) string {
	p, found := policy.LeastPrivileged(name, policy.Node{}, d.Rights...)
	if !found || p.Role == policy.RoleAgent || p.Role == policy.RoleCoordinator {
		return "`redfleet init --consul ADDRESS` creates a policy and a token for each role; use the token intended for this command"
	}
	if d.Accessor == "" {
		return fmt.Sprintf("pass a token with the policy %s in --token-file; `redfleet init --fleet %s --consul ADDRESS …` "+
			"creates both (tokens/%s.token)",
			p.Name(), name, p.Title())
	}
	return fmt.Sprintf("consul acl token update -accessor-id %s -append-policy-name %s   (`redfleet init --consul ADDRESS` creates that policy)",
		d.Accessor, p.Name())
}

// deniedFleet returns the fleet that the denied permissions refer to.
func deniedFleet(rights []consul.Permission) string {
	for _, p := range rights {
		if rest, ok := strings.CutPrefix(p.Name, "redfleet/"); ok && p.Resource == "key" {
			name, _, _ := strings.Cut(rest, "/")
			name, _, _ = strings.Cut(name, ".") // strip a suffix such as ".groups"
			return name
		}
	}
	return ""
}

// roleError reports that the token lacks a required role.
type roleError struct {
	needs rbac.Role
	group string
	has   rbac.Role
	// denied names a missing permission.
	denied error
}

// MissingRole returns the error for a token that may not run v in group. denied is Consul's own error, if any.
func MissingRole(h rbac.Holder, name string, v rbac.Command, group string, denied error) error {
	if !v.OfGroup {
		group = ""
	}
	if denied == nil {
		right := consul.Permission{Resource: "key", Name: fleet.KeysOf(name).Inbox(fleet.Inbox{Group: group}), Access: "write"}
		if v.Needs == rbac.Admin {
			right = rbac.Changes(name)[0]
		}
		denied = &consul.DeniedError{Accessor: h.Accessor, Rights: []consul.Permission{right}}
	}
	return &roleError{needs: v.Needs, group: group, has: h.In(group), denied: denied}
}

func (e *roleError) Error() string {
	return fmt.Sprintf("this command needs the role %s %s, but this token has %s; nothing was changed: %v", e.needs, scope(e.group), cmp.Or(string(e.has), "none"), e.denied)
}

func (e *roleError) Unwrap() error { return e.denied }

func scope(group string) string {
	if group == "" {
		return "in the whole fleet"
	}
	return "in group " + group
}

// TokenCommand returns the command line that creates a token with role r.
func TokenCommand(r rbac.Role, group string) string {
	if group != "" {
		group = " --group " + group
	}
	return fmt.Sprintf("redfleet role policy %s%s --create FILE --name WHO", r, group)
}

// Refusal returns an error that lists the reasons, or nil if there are none.
func Refusal(reasons []string) error {
	if len(reasons) == 0 {
		return nil
	}
	return fmt.Errorf("nothing was changed:\n  %s", strings.Join(reasons, "\n  "))
}

// CheckName returns a usage error unless all names are valid for a fleet, group, node or proxy, as kind says.
func CheckName(kind string, names ...string) error {
	for _, name := range names {
		if !fleet.ValidName(name) {
			return Usagef("%q is not a valid %s name; use lower-case letters, digits and hyphens", name, kind)
		}
	}
	return nil
}

// DidYouMean returns a suggestion to append to an error about an unknown word, or "".
func DidYouMean(word string, known []string) string {
	if near, ok := text.Nearest(word, known); ok {
		return fmt.Sprintf("; did you mean %q?", near)
	}
	return ""
}
