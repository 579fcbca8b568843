package main

import "github.com/spf13/cobra"

func newCluster() *cobra.Command {
	cmd := family(&cobra.Command{
		Use:   "cluster",
		Short: "Scale, rebalance and repair a Redis Cluster online",
		Example: `  redfleet cluster scale shop --shards 6
  redfleet cluster repair shop`,
	})
	cmd.AddCommand(newClusterScale(), newClusterRebalance(), newClusterMove(), newClusterRemove())
	cmd.AddCommand(newClusterRepair())
	return cmd
}
