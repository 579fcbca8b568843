package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/coordinator/operation/rotation"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// rotator holds the flags shared by the rotation commands.
type rotator struct {
	conn     connection
	out      output
	yes      bool
	patience patience
	how      fleet.Rotation
}

const rotationExits = `

Exit codes: 0 submitted (with --wait, the awaited stage was reached) · 1 refused · 2 not confirmed · 6 Consul is
unreachable, or --timeout expired.`

const untilGrace = "wait until the grace period starts or, with --grace 0, until the rotation completes"

func (r *rotator) flags(cmd *cobra.Command, until string) {
	r.conn.flags(cmd)
	r.out.flag(cmd)
	r.patience.flags(cmd, until, 15*time.Minute)
	cmd.Flags().BoolVar(&r.yes, "yes", false, "skip the confirmation prompt")
	withoutFlag(cmd, &r.how.Without)
}

func withoutFlag(cmd *cobra.Command, nodes *[]string) {
	cmd.Flags().StringSliceVar(nodes, "without", nil, "do not wait for this `NODE` while it is offline; it needs Consul to rejoin")
}

// ofGroup sets up a command that changes one group's passwords. prepare returns the confirmation
// prompt.
func (r *rotator) ofGroup(cmd *cobra.Command, grace time.Duration, prepare func(*editor, fleet.Secret) (string, error)) *cobra.Command {
	cmd.Long += rotationExits
	cmd.Args, cmd.ValidArgsFunction = args("GROUP"), completeGroups(&r.conn)
	r.flags(cmd, untilGrace)
	cmd.Flags().DurationVar((*time.Duration)(&r.how.Grace), "grace", grace, "how long both passwords stay valid, so that clients can switch")
	userFlag(cmd, &r.how.User)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if r.how.Grace < 0 {
			return usagef("--grace is %s; use 0 or more, such as 1h", r.how.Grace)
		}
		r.conn.group = args[0]
		e, err := r.open(cmd)
		if err != nil {
			return err
		}
		defer e.client.Close()
		if r.how.User != "" && r.conn.filed {
			return errors.New("nothing was changed: changing a user's password needs the role admin in the whole fleet")
		}
		sec, err := servingSecret(cmd, e, args[0])
		if err != nil {
			return err
		}
		its, err := ofUser(sec, r.how.User)
		if err != nil {
			return err
		}
		question, err := prepare(e, its)
		if err != nil {
			return err
		}
		if why := rotation.Refused(e.now, sec, r.how); why != "" {
			return errors.New("nothing was changed: " + why)
		}
		return r.ask(cmd, e, question, r.request(who(cmd.Context()), r.how.Kind(), args), nil)
	}
	return cmd
}

func newCredentialsRotate() *cobra.Command {
	var r rotator
	var file string
	cmd := r.ofGroup(&cobra.Command{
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
	}, 24*time.Hour, func(e *editor, sec fleet.Secret) (_ string, err error) {
		if s := e.now.Site(sec.Group); s != nil && len(s.Spec.Servers) > 0 && (file == "" || r.how.Grace == 0) {
			return "", fmt.Errorf("nothing was changed: group %s shares its password with another site; rotate it at both sites with "+
				"the same --password-file, starting the second within the --grace of the first", sec.Group)
		}
		r.how.Sealed, err = newPassword(&r.conn, e, sec, r.how, file)
		return fmt.Sprintf("%s will get a new password, and the old one will be removed %s. Continue?", capital(r.how.Whose(sec.Group)), afterGrace(r.how.Grace)), err
	})
	r.conn.keyFlag(cmd)
	cmd.Flags().StringVar(&file, "password-file", "", "`FILE` with the new password (default: generate one)")
	return cmd
}

func newCredentialsFinish() *cobra.Command {
	var r rotator
	return r.ofGroup(&cobra.Command{
		Use:   "finish GROUP",
		Short: "End, shorten or extend the grace period of a password rotation",
		Long: `Removes the group's second password without waiting for the grace period to end. With --grace, the grace period
restarts instead. Use --without to continue a rotation that is waiting for an offline node.`,
		Example: `  redfleet credentials finish sessions --wait
  redfleet credentials finish sessions --without n3 --grace 24h`,
	}, 0, func(_ *editor, sec fleet.Secret) (string, error) {
		which := "old"
		if sec.Back {
			which = "new"
		}
		return fmt.Sprintf("The %s password of %s will be removed %s. Continue?", which, r.how.Whose(sec.Group), afterGrace(r.how.Grace)), nil
	})
}

func newCredentialsRevert() *cobra.Command {
	r := rotator{how: fleet.Rotation{Back: true}}
	return r.ofGroup(&cobra.Command{
		Use:   "revert GROUP",
		Short: "Roll back a password rotation during its grace period",
		Long: `Restores the password from before the rotation. The new password stays valid for another grace period, for clients
that already use it, and is then removed.`,
		Example: `  redfleet credentials revert sessions --grace 1h --wait`,
	}, 24*time.Hour, func(_ *editor, sec fleet.Secret) (string, error) {
		return fmt.Sprintf("%s will return to its old password, and the new one will be removed %s. Continue?", capital(r.how.Whose(sec.Group)), afterGrace(r.how.Grace)), nil
	})
}

func capital(words string) string { return strings.ToUpper(words[:1]) + words[1:] }

func afterGrace(grace fleet.Duration) string {
	if grace == 0 {
		return "immediately: clients that still use it are locked out when they reconnect"
	}
	return "after " + grace.String()
}

func (r *rotator) open(cmd *cobra.Command) (*editor, error) {
	if r.out.json() && !r.yes {
		return nil, usagef("cannot prompt for confirmation with -o json; add --yes")
	}
	return openWithout(cmd, &r.conn, r.how.Without)
}

// openWithout reads a fleet that has had a group and validates the --without nodes.
func openWithout(cmd *cobra.Command, conn *connection, without []string) (*editor, error) {
	e, err := conn.edit(cmd, "")
	if err != nil {
		return nil, err
	}
	if e.now.Control == nil || e.now.Spec == nil {
		err = fmt.Errorf("fleet %q has no groups in Consul; see: redfleet status", e.name)
	}
	known := slices.Sorted(maps.Keys(e.now.Goals))
	for _, node := range without {
		if _, reports := e.now.Reports[node]; err == nil && !reports && !slices.Contains(known, node) {
			err = usagef("--without: fleet %q has no node %q%s", e.name, node, didYouMean(node, known))
		}
	}
	if err != nil {
		e.client.Close()
		return nil, err
	}
	return e, nil
}

func servingSecret(cmd *cobra.Command, e *editor, group string) (fleet.Secret, error) {
	if _, named := e.now.Spec.Spec.Group(group); !named {
		return fleet.Secret{}, usagef("fleet %q has no group %q%s", e.name, group, didYouMean(group, slices.Sorted(maps.Keys(e.now.Groups))))
	}
	if e.now.Groups[group].Phase != fleet.PhaseServing {
		return fleet.Secret{}, fmt.Errorf("nothing was changed: group %q is not serving yet; see: redfleet status", group)
	}
	at := fleet.KeysOf(e.name).Secret(group)
	entry, _, err := e.client.Get(cmd.Context(), at)
	if err != nil {
		return fleet.Secret{}, fmt.Errorf("reading the secret of group %q: %w", group, err)
	}
	return records.Decode[fleet.Secret](at, entry.Value)
}

// newPassword reads or generates a password and encrypts it for the same key as sec.
func newPassword(conn *connection, e *editor, sec fleet.Secret, how fleet.Rotation, file string) (string, error) {
	g, _ := e.now.Spec.Spec.Group(sec.Group)
	from, whose := g.Password.File, fmt.Sprintf("group %q", sec.Group)
	if u := sec.Users.Find(how.User); u != nil {
		from, whose = u.Password.File, fmt.Sprintf("user %q", how.User)
	}
	if file == "" && from != "" {
		return "", fmt.Errorf("nothing was changed: the spec reads the password of %s from %s; write the new one to that file and pass "+
			"it with --password-file", whose, from)
	}
	if conn.filed { // a group admin lacks the fleet key, which decrypts every group's secrets
		if file == "" {
			return "", errors.New("you cannot read a generated password without the fleet key; pass the new password with --password-file")
		}
		next, err := filesOf(conn.context()).Password(file)
		if err != nil {
			return "", err
		}
		return secret.SealFor(sec.Recipient, sec.Group, next)
	}
	key, err := conn.loadKey()
	if err != nil {
		return "", err
	}
	now, err := key.Open(sec.Sealed, sec.Recipient)
	if err != nil {
		return "", fmt.Errorf("cannot decrypt the password of group %q: %w", sec.Group, err)
	}
	next, err := secret.GeneratePassword(rand.Reader)
	if file != "" {
		next, err = filesOf(conn.context()).Password(file)
	}
	if err != nil {
		return "", err
	}
	if next.Equal(now) {
		return "", fmt.Errorf("nothing was changed: %s contains the current password of %s", file, whose)
	}
	return secret.Seal(key.For(sec.Recipient).Recipient(), next)
}

func (r *rotator) request(by string, kind fleet.RequestKind, groups []string) fleet.Request {
	made := operation.New(ulid.Make().String(), by, time.Now(), kind, groups)
	made.Rotation = r.how
	return made
}

// ask prompts for confirmation, writes the request and the optional spec, and follows the request.
func (r *rotator) ask(cmd *cobra.Command, e *editor, question string, made fleet.Request, spec *fleet.SpecRecord) error {
	if !r.yes && !confirmed(cmd.InOrStdin(), cmd.ErrOrStderr(), question) {
		return &exitError{exitPending, errors.New("nothing was changed; use --yes to skip the confirmation prompt")}
	}
	made, err := r.write(cmd.Context(), e, made, spec)
	if err != nil {
		return err
	}
	if !r.out.json() {
		fmt.Fprintf(cmd.OutOrStdout(), "operation %s submitted; follow it with: redfleet operations --fleet %s --watch\n", made.ID, e.name)
	}
	if r.patience.wait {
		if made, err = r.follow(cmd, e, made); err != nil {
			return err
		}
	}
	switch {
	case r.out.json():
		return writeJSON(cmd.OutOrStdout(), kinds.All().Entry(made))
	case made.Phase == fleet.RequestGrace:
		_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s; switch the clients to the password printed by: redfleet credentials show %s --fleet %s\n", made.Waits, r.how.Args(made.Groups[0]), e.name)
	case made.Outcome != "":
		_, err = fmt.Fprintln(cmd.OutOrStdout(), made.Outcome)
	}
	return err
}

func (r *rotator) write(ctx context.Context, e *editor, made fleet.Request, spec *fleet.SpecRecord) (fleet.Request, error) {
	if spec == nil {
		return r.conn.request(ctx, e.name, made)
	}
	b, err := records.Encode(made)
	if err != nil {
		return made, err
	}
	if err = e.put(ctx, *spec, consul.Create(fleet.KeysOf(e.name).Request(made.ID), b)); errors.Is(err, consul.ErrConflict) {
		err = &exitError{exitLocked, errors.New("the spec was changed concurrently; nothing was changed; try again")}
	}
	return made, err
}

func (r *rotator) follow(cmd *cobra.Command, e *editor, made fleet.Request) (fleet.Request, error) {
	enough := func(now fleet.Request) bool {
		return now.Phase == fleet.RequestGrace && now.Waits != "" && r.how.Grace > 0
	}
	say := func(now fleet.Request, words string) {
		if now.Phase != fleet.RequestDone && !enough(now) { // otherwise printed as the result
			fmt.Fprintln(cmd.ErrOrStderr(), words)
		}
	}
	return followRequest(cmd.Context(), e.client, e.name, made, r.patience.timeout, say, enough)
}
