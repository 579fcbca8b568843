// Package security defines the commands for passwords, users, certificates, keys and roles.
//
// It is not a supported Go API.
package security

import (
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/coordinator/operation"
)

// Commands returns the top-level commands of this group.
func Commands(app *cmdutil.App) []*cobra.Command {
	return []*cobra.Command{newCredentials(app), newUser(app), newTLS(app), newKey(app), newRole()}
}

func newCredentials(app *cmdutil.App) *cobra.Command {
	return cmdutil.Parent(&cobra.Command{
		Use:   "credentials",
		Short: "Show and rotate group and user passwords",
		Example: `  redfleet credentials show main
  redfleet credentials rotate main --grace 2h --wait`,
	}, newCredentialsShow(app), newCredentialsRotate(app), newCredentialsFinish(app), newCredentialsRevert(app))
}

func newCredentialsShow(app *cmdutil.App) *cobra.Command {
	render := func(t *cmdutil.Terminal, c *admin.Credentials) error { return t.Lines(c.Password) }
	return cmdutil.Define(app, (*admin.Client).CredentialsShow, render, cmdutil.Options{Key: true}, &cobra.Command{
		Use:   "show GROUP",
		Short: "Print a group's password on stdout",
		Long: `Decrypts a group's password with the fleet key and prints only the password on stdout. Consul stores it encrypted, so
it cannot be read without the key. During a rotation, the old password is printed until every instance accepts the
new one.`,
		Example: `  redfleet credentials show main
  redfleet credentials show main --user shop
  redis-cli -h 10.0.0.11 --askpass         # and paste it: an argument would show it to every user`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
}

const rotationExits = `

Exit codes: 0 submitted (with --wait, the awaited stage was reached) · 1 refused · 2 not confirmed · 6 Consul is
unreachable, or --timeout expired.`

// defineRotation defines a command that changes a password, key or certificate. needsKey adds --key.
func defineRotation[Request any](app *cmdutil.App, method cmdutil.Method[Request, admin.RotationResult], needsKey bool, cmd *cobra.Command) *cobra.Command {
	cmd.Long += rotationExits
	return cmdutil.Define(app, method, printRotation, cmdutil.Options{Key: needsKey, Documents: []any{operation.Entry{}}}, cmd)
}

func printRotation(t *cmdutil.Terminal, r *admin.RotationResult) error {
	if r.Next != "" {
		return t.Printf("%s; switch the clients to the password printed by: %s\n", r.Waits, r.Next)
	}
	return t.Lines(r.Outcome)
}

func newCredentialsRotate(app *cmdutil.App) *cobra.Command {
	return defineRotation(app, (*admin.Client).CredentialsRotate, true, &cobra.Command{
		Use:   "rotate GROUP",
		Short: "Rotate a password, with a grace period in which both are valid",
		Long: `Rotates the password of a group's servers and sentinels without restarts. First, all instances accept the new password
alongside the old one, and then they use it to connect to each other. Next, the grace period starts: redfleet credentials
show prints the new password for you to deploy to clients. When it ends, the old password is removed, and failed logins
are reported by address. The coordinator does the work, and waits for offline nodes.

During the grace period, redfleet credentials finish shortens or extends it, and redfleet credentials revert rolls back
to the old password.`,
		Example: `  redfleet credentials rotate sessions --grace 2h --wait
  redfleet credentials rotate sessions --password-file /root/sessions.pass --yes
  redfleet credentials rotate sessions --user shop --wait`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
}

func newCredentialsFinish(app *cmdutil.App) *cobra.Command {
	return defineRotation(app, (*admin.Client).CredentialsFinish, false, &cobra.Command{
		Use:   "finish GROUP",
		Short: "End, shorten or extend the grace period of a password rotation",
		Long: `Removes the group's second password without waiting for the grace period to end. With --grace, the grace period
restarts instead. Use --without to continue a rotation that is waiting for an offline node.`,
		Example: `  redfleet credentials finish sessions --wait
  redfleet credentials finish sessions --without n3 --grace 24h`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
}

func newCredentialsRevert(app *cmdutil.App) *cobra.Command {
	return defineRotation(app, (*admin.Client).CredentialsRevert, false, &cobra.Command{
		Use:   "revert GROUP",
		Short: "Roll back a password rotation during its grace period",
		Long: `Restores the password from before the rotation. The new password stays valid for another grace period, for clients
that already use it, and is then removed.`,
		Example:           `  redfleet credentials revert sessions --grace 1h --wait`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	})
}

func newUser(app *cmdutil.App) *cobra.Command {
	render := func(t *cmdutil.Terminal, list *admin.UserList) error { return view.Users(t.Out, list.Users, t.Style()) }
	return cmdutil.Parent(&cobra.Command{
		Use:     "user",
		Short:   "List the ACL users of groups",
		Example: `  redfleet user list sessions`,
	}, cmdutil.Define(app, (*admin.Client).UserList, render, cmdutil.Options{}, &cobra.Command{
		Use:   "list [GROUP]",
		Short: "List the ACL users in the spec, and their rules",
		Long: `Lists each [[group.user]] of the spec, how it logs in, and whether its password is being rotated. To change users, edit
the spec and run redfleet apply. This command is read-only, and shows no passwords.`,
		Example: `  redfleet user list
  redfleet user list sessions -o json | jq -r '.users[].name'`,
		ValidArgsFunction: cmdutil.CompleteGroups,
	}))
}
