package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// UI receives what a command reports before it returns, and answers its questions.
type UI interface {
	// Progress reports a step or a warning.
	Progress(text string)
	// Show presents a plan or an intermediate result. An error stops the command.
	Show(p Preview) error
	// Confirm reports whether the operator agrees. It is not called if the request sets Yes.
	Confirm(ctx context.Context, q Question) bool
}

// Question is a confirmation prompt.
type Question struct {
	Text string
	// Name, if set, must be typed to confirm, because data is at stake.
	Name string
}

// Preview is a value for [UI.Show]: [Submitted], [Update], or a type that belongs to the command.
type Preview any

// Submitted announces an operation that the coordinator will carry out.
type Submitted struct {
	Fleet     string
	Operation fleet.Operation
}

// String describes the operation and how to follow it.
func (s Submitted) String() string {
	return fmt.Sprintf("operation %s submitted; follow it with: redfleet operations --fleet %s --watch", s.Operation.ID, s.Fleet)
}

// Update is the current result of a command that watches for changes.
type Update struct{ Result any }

// Unattended is a UI that discards all reports and declines all questions.
type Unattended struct{}

// Progress does nothing.
func (Unattended) Progress(string) {}

// Show does nothing.
func (Unattended) Show(Preview) error { return nil }

// Confirm returns false.
func (Unattended) Confirm(context.Context, Question) bool { return false }

// ShowWarnings reports each line as a warning.
func (s *Session) ShowWarnings(lines []string) {
	for _, line := range lines {
		s.Progressf("warning: %s", line)
	}
}

// MarshalFirst encodes the first pointer that is not nil.
func MarshalFirst(pointers ...any) ([]byte, error) {
	i := slices.IndexFunc(pointers, func(p any) bool { return !reflect.ValueOf(p).IsNil() })
	return json.Marshal(pointers[max(i, 0)])
}

// ShowUpdates shows the result for each state in which it differs, until ctx is canceled, which is not an error.
func ShowUpdates[T any](ctx context.Context, s *Session, first State, result func(State) *T) error {
	var last []byte
	err := s.Watch(ctx, first, func(state State) error {
		now := result(state)
		encoded, err := json.Marshal(now)
		if err != nil || bytes.Equal(encoded, last) {
			return err
		}
		last = encoded
		return s.UI.Show(Update{now})
	})
	if errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}
