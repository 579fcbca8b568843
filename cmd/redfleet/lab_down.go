package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin/lab"
)

func newLabDown() *cobra.Command {
	var flags labFlags
	var keepData bool
	cmd := &cobra.Command{
		Use:   "down",
		Short: "Stop the lab and delete its files",
		Example: `  redfleet lab down
  redfleet lab down --keep-data    # redfleet lab up resumes with the same data`,
		Args: args(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			err := flags.with(cmd, func(l *lab.Lab) error {
				if err := l.Down(cmd.Context(), keepData); err != nil {
					return err
				}
				text := "the lab was removed"
				if keepData {
					text = "the lab is stopped; its data is in " + l.Dir
				}
				_, err := fmt.Fprintln(cmd.OutOrStdout(), text)
				return err
			})
			if errors.Is(err, lab.ErrNoLab) { // already down
				fmt.Fprintln(cmd.ErrOrStderr(), err)
				return nil
			}
			return err
		},
	}
	flags.flags(cmd)
	cmd.Flags().BoolVar(&keepData, "keep-data", false, "keep the files for the next lab up")
	return cmd
}
