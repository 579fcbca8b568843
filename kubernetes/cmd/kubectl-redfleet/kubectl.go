package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/escape/terminal"
)

func (i invocation) kubectl(ctx context.Context, s streams, args ...string) error {
	cmd := exec.CommandContext(ctx, "kubectl", slices.Concat(i.global, args)...)
	// kubectl needs the terminal itself, and redfleet in the pod escapes its own output.
	cmd.Stdin, cmd.Stdout, cmd.Stderr = s.in, terminal.Raw(s.out), terminal.Raw(s.errOut)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // lets kubectl restore the terminal
	cmd.WaitDelay = 5 * time.Second
	err := cmd.Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && !exit.Exited() {
		select { // Ctrl-C also reaches kubectl, which may exit before this process has noticed the signal
		case <-ctx.Done():
		case <-time.After(time.Second):
		}
	}
	return err
}

// exec runs a program in a pod.
func (i invocation) exec(ctx context.Context, s streams, pod string, argv ...string) error {
	flags := []string{"exec", "--stdin", fmt.Sprint("--tty=", s.terminal), "--container=" + container, pod, "--"}
	return i.kubectl(ctx, s, slices.Concat(flags, argv)...)
}

// get decodes the output of kubectl get, unless there is none.
func (i invocation) get(ctx context.Context, s streams, into any, args ...string) error {
	var out bytes.Buffer
	s.out = &out
	if !s.terminal { // a credential plugin may prompt, but piped input belongs to the command
		s.in = nil
	}
	err := i.kubectl(ctx, s, slices.Concat([]string{"get"}, args, []string{"--output=json"})...)
	if err == nil && out.Len() > 0 {
		err = json.Unmarshal(out.Bytes(), into)
	}
	if err != nil {
		return fmt.Errorf("kubectl get %s: %w", args[0], err)
	}
	return nil
}

// advise returns a command line of kubectl for the user.
func (i invocation) advise(args ...string) string {
	return escape.Shell(slices.Concat([]string{"kubectl"}, i.global, args)...)
}

// field returns the object at a path in decoded JSON, or nil.
func field(value any, path ...string) map[string]any {
	object, _ := value.(map[string]any)
	for _, key := range path {
		object, _ = object[key].(map[string]any)
	}
	return object
}

// event holds the fields of an Event. The operator's have EventTime and Series, and the kubelet's LastTimestamp and Count.
type event struct {
	InvolvedObject           struct{ Kind, Name string }
	Type, Reason, Message    string
	EventTime, LastTimestamp string
	Count                    int
	Series                   struct {
		Count            int
		LastObservedTime string
	}
}

func (i invocation) events(ctx context.Context, s streams, flags ...string) ([]event, error) {
	var list struct{ Items []event }
	err := i.get(ctx, s, &list, append([]string{"events"}, flags...)...)
	return list.Items, err
}
