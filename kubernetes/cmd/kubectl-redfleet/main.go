// Command kubectl-redfleet is a kubectl plugin that runs a redfleet command for a RedisGroup. It calls the
// user's kubectl, so it needs no Kubernetes library and no credentials of its own.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/redfleet/redfleet/internal/escape/terminal"
)

const usage = `Run a redfleet command for a RedisGroup. You can omit the command's GROUP argument.

Usage:
  kubectl redfleet [FLAGS] NAME COMMAND [ARGUMENTS]

Examples:
  kubectl redfleet shop status
  kubectl redfleet -n prod shop failover
  kubectl redfleet shop backup analyze
  kubectl redfleet shop restore --match 'cart:*'
  kubectl redfleet shop report [FILE]     # write an archive for a bug report on this computer
  kubectl redfleet shop ui [--port PORT]  # serve the web UI on this computer, until interrupted
  kubectl redfleet shop help              # list the commands
  kubectl redfleet --member shop-1 shop fence redis-shop-6379 --force no-majority

Flags, which must come before COMMAND:
  -n, --namespace NS      namespace of the RedisGroup
      --context CONTEXT   kubeconfig context to use
      --kubeconfig FILE   kubeconfig file to use
      --member MEMBER     member to run the command in, such as shop-1; by default a ready one

Commands run in a member, and file names refer to its container. You need permission to list pods and to create
pods/exec. The exit code is that of the command, or 1 if the connection is lost before it is known.

backup and restore use the bucket in spec.backup, and run in a temporary Job unless you pass --member. For that you
also need to get cronjobs, and to create and delete jobs.
`

const (
	container = "redis"
	binary    = "/redfleet/redfleet"
	// The exit codes are those of redfleet.
	exitFailed = 1
	exitUsage  = 64
)

// invocation is a parsed command line.
type invocation struct {
	group, member string
	// global holds the flags for every call of kubectl.
	global  []string
	command []string
	// port is the local port of the web UI, or 0 for a free one.
	port uint
}

// usageError is a mistake in the command line.
type usageError string

func (e usageError) Error() string { return string(e) }

type streams struct {
	in          io.Reader
	out, errOut io.Writer
	// terminal is set if input and output are both terminals. A TTY would add carriage returns to piped output.
	terminal bool
}

func main() {
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // as it is under nohup
		signals = append(signals, syscall.SIGHUP)
	}
	ctx, stop := signal.NotifyContext(context.Background(), signals...)
	code := run(ctx, os.Args[1:], streams{os.Stdin, os.Stdout, os.Stderr, isTerminal(os.Stdin) && isTerminal(os.Stdout)})
	stop()
	os.Exit(code)
}

func isTerminal(f *os.File) bool {
	info, err := f.Stat()
	null, _ := os.Stat(os.DevNull)
	return err == nil && info.Mode()&os.ModeCharDevice != 0 && !os.SameFile(info, null)
}

// run returns the exit code.
func run(ctx context.Context, args []string, s streams) int {
	s.out, s.errOut = terminal.NewWriter(s.out), terminal.NewWriter(s.errOut)
	i, err := parse(args)
	if errors.Is(err, flag.ErrHelp) {
		fmt.Fprint(s.out, usage)
		return 0
	}
	if err != nil {
		fmt.Fprintf(s.errOut, "error: %v; see kubectl redfleet --help\n", err)
		return exitUsage
	}
	switch c := parseCommand(i.command).withGroup(i.group); {
	case c.name == uiCommand:
		err = i.serveUI(ctx, s)
	case c.has("-h", "--help"):
		err = i.runInMember(ctx, s, c)
	case c.name == "report":
		err = i.report(ctx, s, c)
	case c.storeFlag() != "" && i.member == "":
		err = i.runWithBucket(ctx, s, c)
	default:
		err = i.runInMember(ctx, s, c)
	}
	var exit interface{ ExitCode() int }
	switch {
	case err == nil:
		return 0
	case errors.As(err, &exit) && exit.ExitCode() > 0: // kubectl or the command has printed the reason
		return exit.ExitCode()
	case ctx.Err() != nil:
		err = errors.New("interrupted")
	}
	fmt.Fprintln(s.errOut, "error:", err)
	if errors.As(err, new(usageError)) {
		return exitUsage
	}
	return exitFailed
}

// parse accepts the plugin's flags before and after NAME. Everything from COMMAND on belongs to redfleet.
func parse(args []string) (i invocation, err error) {
	flags := flag.NewFlagSet("", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.StringVar(&i.member, "member", "", "")
	for name, long := range map[string]string{"n": "namespace", "namespace": "", "context": "", "kubeconfig": ""} {
		flags.Func(name, "", func(value string) error {
			i.global = append(i.global, "--"+cmp.Or(long, name)+"="+value)
			return nil
		})
	}
	if err := flags.Parse(args); err != nil {
		return i, err
	}
	i.group = flags.Arg(0)
	if i.group == "" {
		return i, errors.New("specify a RedisGroup and a command, as in: kubectl redfleet shop status")
	}
	if strings.Trim(i.group, "abcdefghijklmnopqrstuvwxyz0123456789-") != "" {
		return i, fmt.Errorf("%q is not the name of a RedisGroup", i.group)
	}
	if err := flags.Parse(flags.Args()[1:]); err != nil {
		return i, err
	}
	i.command = flags.Args()
	if len(i.command) == 0 {
		return i, fmt.Errorf("specify a command after the RedisGroup %q, such as status", i.group)
	}
	if i.command[0] == uiCommand {
		flags.UintVar(&i.port, "port", 0, "")
		if err = flags.Parse(i.command[1:]); err == nil && flags.NArg() > 0 {
			err = errors.New("ui takes no arguments")
		}
	}
	return i, err
}
