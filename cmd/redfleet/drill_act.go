package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	machine "github.com/redfleet/redfleet/agent/drill"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/drill"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

func newDrillAct() *cobra.Command {
	var config string
	var cut time.Duration
	var yes bool
	var shard int
	cmd := &cobra.Command{
		Use:   "act kill|isolate GROUP",
		Short: "Inject a drill's failure on this node, as root",
		Long: `Runs the part of a drill that must happen on the master's node. kill sends SIGKILL to the local server of GROUP. isolate
blocks traffic in both directions between this node and the group's other servers and sentinels, for the duration of
--for. Nothing is measured: redfleet drill kill or isolate does that, and tells you when to run this command.

isolate requires nft. The partition expires automatically, even if redfleet or your connection dies: the kernel rules
time out, and a systemd timer removes the table. To end it immediately, run: nft delete table inet redfleet_drill

Exit codes: 0 completed · 1 refused or failed · 2 not confirmed.`,
		Example: `  redfleet drill act kill sessions
  redfleet drill act isolate sessions --for 20s --yes`,
		Args: args("kill|isolate", "GROUP"),
		RunE: func(cmd *cobra.Command, args []string) error {
			kind := drill.Kind(args[0])
			if !kind.OnMachine() {
				return usagef("unknown action %q%s; use kill or isolate", args[0], didYouMean(args[0], []string{string(drill.Kill), string(drill.Isolate)}))
			}
			if err := checkCut(cut); err != nil {
				return err
			}
			cfg, err := specfile.ReadAgent(config)
			if err != nil {
				return err
			}
			g, err := machine.Instance(cfg, args[1], shard)
			if err != nil {
				return err
			}
			if !yes && !confirmed(cmd.InOrStdin(), cmd.ErrOrStderr(), fmt.Sprintf("%s %s on %s?", kind, g.ID, cfg.Node)) {
				return &exitError{exitPending, errors.New("nothing was changed; use --yes to skip the confirmation prompt")}
			}
			if kind == drill.Isolate {
				if err := machine.Isolate(cmd.Context(), cfg, g, cut, effect.New(nil)); err != nil {
					return err
				}
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s is isolated from its peers in group %s for %s\n", cfg.Node, g.Group, cut)
				return err
			}
			pid, err := machine.Kill(cmd.Context(), cfg, g, effect.New(nil))
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "killed %s on %s (pid %d)\n", g.ID, cfg.Node, pid)
			return err
		},
	}
	configFlag(cmd, &config, "/etc/redfleet/agent.toml")
	cmd.Flags().DurationVar(&cut, "for", drill.UsualCut, "with isolate: duration of the partition")
	cmd.Flags().IntVar(&shard, "shard", 0, "`NUMBER` of the server's shard, in a cluster")
	cmd.Flags().BoolVar(&yes, "yes", false, "skip the confirmation prompt")
	return cmd
}
