package admin

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/redfleet/redfleet/internal/dcs/consul"
)

func TestExitCode(t *testing.T) {
	tests := map[string]struct {
		err  error
		want int
	}{
		"good":             {nil, 0},
		"any error":        {errors.New("x"), 1},
		"check failed":     {WithCode(ExitCheckFailed, nil), 3},
		"lock":             {fmt.Errorf("apply: %w", consul.ErrConflict), 5},
		"unreachable":      {fmt.Errorf("read: %w", consul.ErrUnavailable), 6},
		"timeout":          {fmt.Errorf("wait: %w", context.DeadlineExceeded), 6},
		"denied":           {consul.ErrDenied, 1},
		"usage":            {Usagef("x"), 64},
		"own before cause": {WithCode(ExitLocked, consul.ErrUnavailable), 5},
		"own, wrapped":     {fmt.Errorf("y: %w", Usagef("x")), 64},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			if got := ExitCode(tc.err); got != tc.want {
				t.Errorf("got %d, want %d", got, tc.want)
			}
		})
	}
}
