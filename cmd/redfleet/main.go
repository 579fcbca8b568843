// Command redfleet deploys and operates highly available Redis and Valkey on plain hosts. Each
// subcommand has its own file, limited to flags, wiring and exit codes.
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), ends()...)
	code := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

// ends returns the signals that trigger a graceful exit, in which a switchover already sent to a
// sentinel still completes (hazard S13). SIGHUP is included unless it is ignored, as under nohup.
func ends() []os.Signal {
	all := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) {
		all = append(all, syscall.SIGHUP)
	}
	return all
}

// lostOutput catches SIGPIPE until the returned function is called. A closed ssh session sends no
// SIGHUP, and writing to it would otherwise kill the command during a failover.
func lostOutput() func() {
	c := make(chan os.Signal, 1)
	signal.Notify(c, syscall.SIGPIPE)
	return func() { signal.Stop(c) }
}

// run executes args and returns the exit code. Data goes to stdout, everything else to stderr.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	root := newRoot(stdout, stderr)
	completeFlags(root)
	root.SetArgs(args)
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error { return checkRepeatedFlags(cmd, args) }
	cmd, err := root.ExecuteContextC(ctx)
	end := endOf(cmd, err)
	if end.Error != "" {
		fmt.Fprintf(stderr, "%s: %s\n", cmd.CommandPath(), end.Error)
	}
	if end.Do != "" {
		fmt.Fprintln(stderr, "next:", end.Do)
	}
	return end.Exit
}
