package daemon

import (
	"os"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/saving"
	"github.com/redfleet/redfleet/systemd"
)

func newTerminate() *cobra.Command {
	return &cobra.Command{
		Use:    "terminate INSTANCE",
		Hidden: true,
		Short:  "Stop a server and leave it time to save its data",
		Long: `Repeats SIGTERM until the process in $MAINPID exits, and extends systemd's default stop timeout while its final
snapshot or first append-only file grows. A server's unit runs this in the server's directory (ExecStop).`,
		Example: `  systemctl stop redfleet-redis@sessions-6379     # runs redfleet terminate redis-sessions-6379`,
		Args:    cmdutil.ExactArgs("INSTANCE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			unit, err := systemd.UnitName(fleet.InstanceID(args[0]))
			pid, _ := strconv.Atoi(os.Getenv("MAINPID")) // not set if the server has exited
			if err != nil || pid <= 1 {
				return err
			}
			server := saving.Watch{Dir: ".", PID: pid}
			return server.Terminate(cmd.Context(), systemd.StopExtender(cmd.Context(), unit))
		},
	}
}
