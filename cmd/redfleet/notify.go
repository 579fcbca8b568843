package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/coordinator/notify"
	"github.com/redfleet/redfleet/internal/config/specfile"
)

// triedReceivers is the JSON of `notify test`; docs/reference/json.md describes it.
type triedReceivers struct {
	Fleet     string          `json:"fleet"`
	Receivers []triedReceiver `json:"receivers"`
}

type triedReceiver struct {
	Name string `json:"name"`
	// Taken is true if the receiver accepted the event.
	Taken bool   `json:"taken"`
	Error string `json:"error,omitempty"`
}

func newNotify() *cobra.Command {
	cmd := family(&cobra.Command{
		Use:     "notify",
		Short:   "Test the webhooks and commands that receive event notifications",
		Example: `  redfleet notify test`,
	})
	cmd.AddCommand(newNotifyTest())
	return cmd
}

func newNotifyTest() *cobra.Command {
	var config string
	var out output
	cmd := &cobra.Command{
		Use:   "test [NAME]",
		Short: "Send a test event to a coordinator's notification receivers",
		Long: `Sends an event of kind "test" to every [[notify]] receiver in a coordinator's configuration file, or only to NAME,
ignoring filters. It makes one attempt and prints the result. Neither Consul nor a running coordinator is needed.

Command receivers run as the current user, outside the sandbox of the coordinator's unit.

Exit codes: 0 all receivers accepted the event · 1 a delivery failed, or the file has no receivers.`,
		Example: `  redfleet notify test
  redfleet notify test chat --config shop/coordinator.toml`,
		Args:              usage(cobra.MaximumNArgs(1)),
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
			tried := triedReceivers{Fleet: cfg.Fleet, Receivers: make([]triedReceiver, len(receivers))}
			var trying sync.WaitGroup
			for i, r := range receivers {
				trying.Go(func() {
					tried.Receivers[i] = triedReceiver{Name: r.Name, Taken: true}
					if err := notify.Try(cmd.Context(), cfg.Fleet, who(cmd.Context()), r); err != nil {
						tried.Receivers[i] = triedReceiver{Name: r.Name, Error: err.Error()}
					}
				})
			}
			trying.Wait()
			return tellTried(cmd, out, tried)
		},
	}
	configFlag(cmd, &config, "/etc/redfleet/coordinator.toml")
	out.flag(cmd)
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
	return nil, usagef("%s has no receiver %q, only %s%s", file, args[0], strings.Join(names, ", "), didYouMean(args[0], names))
}

func tellTried(cmd *cobra.Command, out output, tried triedReceivers) error {
	if out.json() {
		if err := writeJSON(cmd.OutOrStdout(), tried); err != nil {
			return err
		}
	} else {
		for _, r := range tried.Receivers {
			if r.Taken {
				fmt.Fprintf(cmd.OutOrStdout(), "ok      %s\n", r.Name)
			} else {
				fmt.Fprintf(cmd.OutOrStdout(), "failed  %s: %s\n", r.Name, r.Error)
			}
		}
	}
	if slices.ContainsFunc(tried.Receivers, func(r triedReceiver) bool { return !r.Taken }) {
		return &exitError{code: exitOther}
	}
	return nil
}
