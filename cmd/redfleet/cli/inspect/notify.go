package inspect

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/coordinator/notify"
	"github.com/redfleet/redfleet/internal/config/specfile"
)

// notifyTestResult is the JSON of `notify test`; docs/reference/json.md describes it.
type notifyTestResult struct {
	Fleet     string     `json:"fleet"`
	Receivers []delivery `json:"receivers"`
}

type delivery struct {
	Name string `json:"name"`
	// Taken is true if the receiver accepted the event.
	Taken bool   `json:"taken"`
	Error string `json:"error,omitempty"`
}

func newNotify() *cobra.Command {
	return cmdutil.Parent(&cobra.Command{
		Use:     "notify",
		Short:   "Test the webhooks and commands that receive event notifications",
		Example: `  redfleet notify test`,
	}, newNotifyTest())
}

func newNotifyTest() *cobra.Command {
	var config string
	var out cmdutil.Format
	cmd := &cobra.Command{
		Use:   "test [NAME]",
		Short: "Send a test event to a coordinator's notification receivers",
		Long: `Sends an event of kind "test" to every [[notify]] receiver in a coordinator's configuration file, or only to NAME,
ignoring filters. It makes one attempt and prints the result. Neither Consul nor a running coordinator is needed.

Command receivers run as the current user, outside the sandbox of the coordinator's unit.

Exit codes: 0 all receivers accepted the event · 1 a delivery failed, or the file has no receivers.`,
		Example: `  redfleet notify test
  redfleet notify test chat --config shop/coordinator.toml`,
		Args:              cmdutil.UsageArgs(cobra.MaximumNArgs(1)),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg, err := specfile.ReadCoordinator(config, os.Getenv("CREDENTIALS_DIRECTORY"))
			if err != nil {
				return err
			}
			receivers, err := namedReceivers(config, cfg.Notify, args)
			if err != nil {
				return err
			}
			tried := notifyTestResult{Fleet: cfg.Fleet, Receivers: make([]delivery, len(receivers))}
			var trying sync.WaitGroup
			for i, r := range receivers {
				trying.Go(func() {
					tried.Receivers[i] = delivery{Name: r.Name, Taken: true}
					if err := notify.Try(cmd.Context(), cfg.Fleet, cmdutil.Username(), r); err != nil {
						tried.Receivers[i] = delivery{Name: r.Name, Error: err.Error()}
					}
				})
			}
			trying.Wait()
			return printDeliveries(cmd, out, tried)
		},
	}
	cmdutil.ConfigFlag(cmd, &config, "/etc/redfleet/coordinator.toml")
	out.AddFlag(cmd)
	return cmd
}

func namedReceivers(file string, all []specfile.Receiver, args []string) ([]specfile.Receiver, error) {
	if len(all) == 0 {
		return nil, fmt.Errorf("%s has no receiver; add a [[notify]] with a name and a url or a command", file)
	}
	if len(args) == 0 {
		return all, nil
	}
	var names []string
	for _, r := range all {
		if names = append(names, r.Name); r.Name == args[0] {
			return []specfile.Receiver{r}, nil
		}
	}
	return nil, admin.Usagef("%s has no receiver %q, only %s%s", file, args[0], strings.Join(names, ", "), admin.DidYouMean(args[0], names))
}

func printDeliveries(cmd *cobra.Command, out cmdutil.Format, tried notifyTestResult) error {
	var text string
	for _, r := range tried.Receivers {
		if r.Taken {
			text += fmt.Sprintf("ok      %s\n", r.Name)
		} else {
			text += fmt.Sprintf("failed  %s: %s\n", r.Name, r.Error)
		}
	}
	if err := out.Printf(cmd, tried, "%s", text); err != nil {
		return err
	}
	if slices.ContainsFunc(tried.Receivers, func(r delivery) bool { return !r.Taken }) {
		return admin.WithCode(admin.ExitFailed, nil)
	}
	return nil
}
