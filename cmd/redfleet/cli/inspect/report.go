package inspect

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/inspect"
	"github.com/redfleet/redfleet/admin/lab"
	"github.com/redfleet/redfleet/agent/container"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/internal/escape/terminal"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

func newReport() *cobra.Command {
	var (
		conn   cmdutil.Connection
		format cmdutil.Format
		logs   []string
	)
	cmd := &cobra.Command{
		Use:   "report [FILE]",
		Short: "Write an archive to attach to a bug report",
		Long: `Writes the versions, spec, status, checks, events, operations and recent logs to FILE, a new .tar.gz archive that only
you can read. The default is redfleet-report-TIME.tar.gz, and - is stdout. The logs are those of this host's journal and
instances, or of the lab. With the fleet key, it adds each server's INFO, main directives and slow log, without arguments
or clients. The command lists what it could not read within 20 seconds, and still succeeds.

Passwords, tokens, webhook URLs, key names, values and client names are removed, and a server's log keeps only known messages.
Addresses, paths and the names of nodes, groups, users and operators remain.`,
		Example: `  sudo redfleet report
  docker compose logs | docker compose exec -T n1 /shared/redfleet report --log - - > report.tar.gz
  kubectl logs shop-0-0 -c redis | kubectl redfleet --member shop-0 shop report --log -`,
		Args: cmdutil.UsageArgs(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			r := inspect.ReportRequest{File: textfile.Path(strings.Join(args, "")), Logs: logs,
				Stdin: cmd.InOrStdin(), Stdout: terminal.Raw(cmd.OutOrStdout()),
				Version: cmd.Root().Version, AgentFile: cmp.Or(os.Getenv("REDFLEET_AGENT_CONFIG"), "/etc/redfleet/agent.toml")}
			if name, _ := conn.FleetName(); name == lab.Fleet {
				r.LabDir = os.Getenv("REDFLEET_LAB_DIR")
			}
			if dir := strings.TrimSpace(os.Getenv("REDFLEET_DATA_DIR")); dir != "" {
				r.AgentFile = container.SettingsFile(dir)
			}
			if r.File == "-" {
				if cmdutil.IsTerminal(r.Stdout) {
					return admin.Usagef("cannot write the archive to a terminal; redirect it, as in: redfleet report - > report.tar.gz")
				}
				cmd.SetOut(cmd.ErrOrStderr())
			}
			result, err := inspect.Report(cmd.Context(), conn.Client(args), r, &cmdutil.Terminal{Err: cmd.ErrOrStderr()})
			if err != nil {
				return err
			}
			return format.Print(cmd, result, func(w io.Writer) error { return printReport(w, result) })
		},
	}
	conn.AddFlags(cmd)
	format.AddFlag(cmd)
	cmd.Flags().StringArrayVar(&logs, "log", nil,
		"also redact and add the log of a container or server in `FILE`, or - for stdin (repeatable)")
	return cmd
}

func printReport(w io.Writer, r *inspect.ReportResult) error {
	name := r.Archive
	if name == "-" {
		name = "the archive to stdout"
	}
	text := fmt.Sprintf("wrote %s (%d files)\n", name, len(r.Files))
	for _, gap := range r.Missing {
		text += fmt.Sprintf("not included: %s: %s\n  next: %s\n", gap.What, gap.Why, gap.Next)
	}
	_, err := io.WriteString(w, text)
	return err
}
