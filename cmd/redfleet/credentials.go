package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/internal/verdict"
)

func newCredentials() *cobra.Command {
	cmd := family(&cobra.Command{
		Use:   "credentials",
		Short: "Read and rotate the passwords of a fleet's groups",
		Example: `  redfleet credentials show main
  redfleet credentials rotate main --grace 2h --wait`,
	})
	cmd.AddCommand(newCredentialsShow(), newCredentialsRotate(), newCredentialsFinish(), newCredentialsRevert())
	return cmd
}

func newCredentialsShow() *cobra.Command {
	var conn connection
	cmd := &cobra.Command{
		Use:   "show GROUP",
		Short: "Print a group's password on stdout",
		Long: `Opens a group's sealed password with the fleet's key and prints it on stdout, and nothing else there.
Consul holds only the sealed one: without the key nobody can read it. During a rotation it is the one that every
instance accepts: the new one from the time when all do.`,
		Example: `  redfleet credentials show main
  redis-cli -h 10.0.0.11 --askpass         # and paste it: an argument would show it to every user`,
		Args:              args("GROUP"),
		ValidArgsFunction: completeGroups(&conn),
		RunE: func(cmd *cobra.Command, args []string) error {
			if _, err := conn.fleetName(); err != nil {
				return err
			}
			key, err := conn.loadKey()
			if err != nil {
				return err
			}
			password, found, err := conn.password(cmd.Context(), key, args[0])
			if err != nil {
				return err
			}
			if !found {
				return noSecret(cmd, &conn, args[0])
			}
			_, err = fmt.Fprintln(cmd.OutOrStdout(), password.Reveal())
			return err
		},
	}
	conn.flags(cmd)
	conn.keyFlag(cmd)
	return cmd
}

// noSecret tells a group that does not exist from one that is still forming.
func noSecret(cmd *cobra.Command, conn *connection, group string) error {
	w, err := conn.load(cmd.Context())
	if err != nil {
		return err
	}
	if halt := verdict.Foreign(w.world); w.world.Control == nil && halt != "" {
		return errors.New(halt)
	}
	if err := w.group(group); err != nil {
		return err
	}
	return fmt.Errorf("group %q has no password yet: the coordinator makes it when the group has elected its master; see: redfleet status", group)
}
