package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
)

func newCredentials() *cobra.Command {
	cmd := family(&cobra.Command{
		Use:   "credentials",
		Short: "Show and rotate group and user passwords",
		Example: `  redfleet credentials show main
  redfleet credentials rotate main --grace 2h --wait`,
	})
	cmd.AddCommand(newCredentialsShow(), newCredentialsRotate(), newCredentialsFinish(), newCredentialsRevert())
	return cmd
}

func newCredentialsShow() *cobra.Command {
	var conn connection
	var user string
	cmd := &cobra.Command{
		Use:   "show GROUP",
		Short: "Print a group's password on stdout",
		Long: `Decrypts a group's password with the fleet key and prints only the password on stdout. Consul stores it encrypted, so
it cannot be read without the key. During a rotation, the old password is printed until every instance accepts the
new one.`,
		Example: `  redfleet credentials show main
  redfleet credentials show main --user shop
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
			password, found, err := conn.passwordOf(cmd.Context(), key, args[0], user)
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
	userFlag(cmd, &user)
	return cmd
}

func userFlag(cmd *cobra.Command, user *string) {
	cmd.Flags().StringVar(user, "user", "", "use the password of the ACL user `NAME` instead of the group password")
}

// ofUser is like fleet.Secret.OfUser, but returns an error if there is no such password.
func ofUser(sec fleet.Secret, user string) (fleet.Secret, error) {
	names := fleet.UserNames(sec.Users.Roster().Users)
	switch its, found := sec.OfUser(user); {
	case found || user == "":
		return its, nil
	case slices.Contains(names, user):
		return sec, fmt.Errorf("user %q of group %q logs in with a certificate and has no password", user, sec.Group)
	case len(names) == 0:
		return sec, usagef("--user: group %q has no users; add one with [[group.user]] in the spec", sec.Group)
	}
	return sec, usagef("--user: group %q has no user %q; it has %s", sec.Group, user, strings.Join(names, ", "))
}

// noSecret explains a missing secret: the group is unknown or still forming.
func noSecret(cmd *cobra.Command, conn *connection, group string) error {
	w, err := conn.load(cmd.Context())
	if err != nil {
		return err
	}
	if halt := fleetstatus.Foreign(w.world); w.world.Control == nil && halt != "" {
		return errors.New(halt)
	}
	if err := w.group(group); err != nil {
		return err
	}
	return fmt.Errorf("group %q has no password yet: the coordinator generates it once the first master is elected; see: redfleet status", group)
}
