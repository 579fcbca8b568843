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
	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/records"
	"github.com/redfleet/redfleet/internal/secret"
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

Exit codes: 0 asked for, with --wait come so far · 1 refused · 2 shown, and not agreed to · 6 Consul cannot be reached,
or --timeout is over.`

const untilGrace = "wait until the grace has begun; with --grace 0 until it is done"

func (r *rotator) flags(cmd *cobra.Command, until string) {
	r.conn.flags(cmd)
	r.out.flag(cmd)
	r.patience.flags(cmd, until, 15*time.Minute)
	cmd.Flags().BoolVar(&r.yes, "yes", false, "do not ask")
	withoutFlag(cmd, &r.how.Without)
}

func withoutFlag(cmd *cobra.Command, nodes *[]string) {
	cmd.Flags().StringSliceVar(nodes, "without", nil, "do not wait for this `NODE` while it is away; it needs Consul to come back")
}

// ofGroup sets up a command that changes one group's passwords. prepare returns the confirmation
// prompt.
func (r *rotator) ofGroup(cmd *cobra.Command, grace time.Duration, prepare func(*editor, fleet.Secret) (string, error)) *cobra.Command {
	cmd.Long += rotationExits
	cmd.Args, cmd.ValidArgsFunction = args("GROUP"), completeGroups(&r.conn)
	r.flags(cmd, untilGrace)
	cmd.Flags().DurationVar((*time.Duration)(&r.how.Grace), "grace", grace, "how long both passwords stay valid, for clients to move")
	userFlag(cmd, &r.how.User)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if r.how.Grace < 0 {
			return usagef("--grace is %s; give it 0 or more, as in 1h", r.how.Grace)
		}
		r.conn.group = args[0]
		e, err := r.open(cmd)
		if err != nil {
			return err
		}
		defer e.client.Close()
		if r.how.User != "" && r.conn.filed {
			return errors.New("nothing was changed: the password of a user needs the role admin in the whole fleet")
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
		Short: "Give a group a new password, with two valid ones in between",
		Long: `Has the coordinator bring a new password to the group's servers and sentinels. Nothing is restarted. First all of them
accept it beside the old one, then they show it to each other. Then the grace begins: redfleet credentials show prints the
new password, and clients move to it. At its end the old one is taken away, and logins that fail are named by address.

Within the grace redfleet credentials finish ends it sooner or later, and redfleet credentials revert brings the old
password back. A node that is away is waited for.`,
		Example: `  redfleet credentials rotate sessions --grace 2h --wait
  redfleet credentials rotate sessions --password-file /root/sessions.pass --yes
  redfleet credentials rotate sessions --user shop --wait`,
	}, 24*time.Hour, func(e *editor, sec fleet.Secret) (_ string, err error) {
		if s := e.now.Site(sec.Group); s != nil && len(s.Spec.Servers) > 0 && (file == "" || r.how.Grace == 0) {
			return "", fmt.Errorf("nothing was changed: group %s shares its password with another site; rotate it at both with the same --password-file, at the second within the --grace of the first", sec.Group)
		}
		r.how.Sealed, err = newPassword(&r.conn, e, sec, r.how, file)
		return fmt.Sprintf("%s gets a new password, and the old one is taken away %s. Do this?", capital(r.how.Whose(sec.Group)), afterGrace(r.how.Grace)), err
	})
	r.conn.keyFlag(cmd)
	cmd.Flags().StringVar(&file, "password-file", "", "`FILE` with the new password; else one is generated")
	return cmd
}

func newCredentialsFinish() *cobra.Command {
	var r rotator
	return r.ofGroup(&cobra.Command{
		Use:   "finish GROUP",
		Short: "End the grace of a rotation now, or at another time",
		Long: `Takes the group's second password away without waiting for the end of the grace. With --grace the grace counts anew
instead. With --without a rotation goes on that waits for a node which is away.`,
		Example: `  redfleet credentials finish sessions --wait
  redfleet credentials finish sessions --without n3 --grace 24h`,
	}, 0, func(_ *editor, sec fleet.Secret) (string, error) {
		which := "old"
		if sec.Back {
			which = "new"
		}
		return fmt.Sprintf("The %s password of %s is taken away %s. Do this?", which, r.how.Whose(sec.Group), afterGrace(r.how.Grace)), nil
	})
}

func newCredentialsRevert() *cobra.Command {
	r := rotator{how: fleet.Rotation{Back: true}}
	return r.ofGroup(&cobra.Command{
		Use:   "revert GROUP",
		Short: "Bring the old password back, within the grace of a rotation",
		Long: `Makes the password from before the rotation the group's again. The new one stays valid for a grace of its own, for the
clients that have moved to it, and is then taken away.`,
		Example: `  redfleet credentials revert sessions --grace 1h --wait`,
	}, 24*time.Hour, func(_ *editor, sec fleet.Secret) (string, error) {
		return fmt.Sprintf("%s gets its old password back, and the new one is taken away %s. Do this?", capital(r.how.Whose(sec.Group)), afterGrace(r.how.Grace)), nil
	})
}

func capital(words string) string { return strings.ToUpper(words[:1]) + words[1:] }

func afterGrace(grace fleet.Duration) string {
	if grace == 0 {
		return "at once: a client that has no other is locked out when it connects anew"
	}
	return "after " + grace.String()
}

func (r *rotator) open(cmd *cobra.Command) (*editor, error) {
	if r.out.json() && !r.yes {
		return nil, usagef("it asks before it changes anything, which -o json leaves no room for; give --yes too")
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
		err = fmt.Errorf("Consul has no group of fleet %q; see: redfleet status", e.name)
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
		return fleet.Secret{}, fmt.Errorf("nothing was changed: group %q does not serve yet; see: redfleet status", group)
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
		return "", fmt.Errorf("nothing was changed: the spec takes the password of %s from %s; write the new one into that file, and name it with --password-file", whose, from)
	}
	if conn.filed { // a group admin lacks the fleet key, which decrypts every group's secrets
		if file == "" {
			return "", errors.New("without the fleet's key you could not read a generated password; name the new one with --password-file")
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
		return "", fmt.Errorf("the password of group %q: %w", sec.Group, err)
	}
	next, err := secret.GeneratePassword(rand.Reader)
	if file != "" {
		next, err = filesOf(conn.context()).Password(file)
	}
	if err != nil {
		return "", err
	}
	if next.Equal(now) {
		return "", fmt.Errorf("nothing was changed: %s holds the password that %s has", file, whose)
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
		return &exitError{exitPending, errors.New("nothing was changed; --yes agrees without being asked")}
	}
	made, err := r.write(cmd.Context(), e, made, spec)
	if err != nil {
		return err
	}
	if !r.out.json() {
		fmt.Fprintf(cmd.OutOrStdout(), "operation %s is made; follow it with: redfleet operations --fleet %s --watch\n", made.ID, e.name)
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
		_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s; move the clients to the one that this prints: redfleet credentials show %s --fleet %s\n", made.Waits, r.how.Args(made.Groups[0]), e.name)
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
		err = &exitError{exitLocked, errors.New("somebody else changed the spec just now; nothing was changed; try again")}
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
