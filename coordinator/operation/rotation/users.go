package rotation

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// maxRemovedUsers limits the names of removed users that a secret keeps.
const maxRemovedUsers = 5 * fleet.MaxUsers

// usersKind returns the operation that applies the spec's users. One version of the secret proposes
// them, changing no instance. The next applies them, unless a node's engine rejected them.
func usersKind() operation.Kind {
	return operation.Kind{
		Name: fleet.OperationUsers, Phases: []fleet.OperationPhase{fleet.OperationValidating, fleet.OperationApplying}, Next: nextUsers, Undo: fleet.GroupSpec.WithUsersOf,
		Describe: func(op fleet.Operation) string {
			return "user update for group " + strings.Join(op.Groups, ", ")
		},
	}
}

func nextUsers(state fleet.State, op fleet.Operation, o operation.Options) (operation.Step, bool) {
	group := strings.Join(op.Groups, ", ")
	if !serves(state, group) {
		return operation.Finish(state, op, true, "group "+group+" is not serving")
	}
	for _, other := range operation.Open(state) {
		if other.Kind == op.Kind && other.ID > op.ID && slices.Equal(other.Groups, op.Groups) {
			return operation.Finish(state, op, false, "operation "+other.ID+" took over")
		}
	}
	sec, err := o.Secrets.Of(group)
	if err != nil {
		return operation.Wait(op, err.Error())
	}
	spec := state.Spec.Spec.WithDefaults()
	want, _ := spec.Group(group)
	if why := state.CannotChangeUsers(want); why != "" && !operation.Begun(op) {
		return operation.Finish(state, op, true, why+"; nothing was changed")
	}
	if waits := whyAhead(state, health.Members(state, group)); waits != "" {
		return operation.Wait(op, waits)
	}
	if waits := awaited(state, op, group); waits != "" {
		return waitForNodes(state, op, waits, nodesBehind(state, health.Members(state, group)))
	}
	if name := laggingProxy(state, group); name != "" {
		return operation.Wait(op, "waiting for proxy "+name+" to receive the group's route from Consul")
	}
	own := want.WantsOwnUsers()
	sec.Users = sec.Users.Copy()
	switch op.Phase {
	case fleet.OperationPending:
		sec.Version++
		sec.Users.Proposed, sec.Users.Proposal = want.Users, sec.Version
		sec.Users.NextDefault = want.DefaultRules()
		s, due := operation.Advance(state, op, fleet.OperationValidating, "")
		put(&s, state, sec)
		for _, other := range earlierRotations(state, op.Kind, op.Groups, "") { // a halted operation would stay open
			ended, _ := operation.Finish(state, other, true, "operation "+op.ID+" took over")
			s.Operations = append(s.Operations, ended.Operations...)
		}
		return s, due
	case fleet.OperationValidating:
		return decide(state, op, sec, own, o)
	}
	if !sec.Users.Settled(own) { // every instance has the previous step
		return applyUsers(state, op, sec, own)
	}
	if open := sec.Users.Open; open == fleet.DefaultClosing || open == fleet.DefaultOpen && !want.OpensDefault() {
		return closeDefault(state, op, sec, o)
	}
	for _, node := range nodesLacking(state, group) {
		if health.IsOnline(state, node) {
			return operation.Wait(op, waitsFor(state, group, node))
		}
	}
	return finishUsers(state, op, sec)
}

// laggingProxy returns a running proxy that does not know yet which users to log in as, or "". The next step could take its
// login away, and it would disconnect its clients.
func laggingProxy(state fleet.State, group string) string {
	users := state.Groups[group].UserList
	lags := func(g fleet.ProxyGroup) bool {
		return g.Group == group && g.AvoidDefault != nil && *g.AvoidDefault != users.AvoidDefault
	}
	for _, name := range slices.Sorted(maps.Keys(state.Proxies)) {
		if p := state.Proxies[name]; p.Alive && slices.ContainsFunc(p.Report.Groups, lags) {
			return name
		}
	}
	return ""
}

// decide accepts or discards the proposed users.
func decide(state fleet.State, op fleet.Operation, sec fleet.Secret, own fleet.OwnUsers, o operation.Options) (operation.Step, bool) {
	waits, refused := validationResults(state, sec)
	refused = cmp.Or(refusedCertificateUsers(sec), refused)
	if refused == "" && len(waits) > 0 {
		return operation.Wait(op, "waiting for the engine on "+waits[0]+" to validate the users")
	}
	proposed := sec.Users.Proposed
	sec.Users.Proposed, sec.Users.Proposal = nil, 0
	next, err := WithUsers(sec, proposed, state.Spec.Passwords, o.Secrets)
	if refused == "" && err != nil {
		refused = err.Error()
	}
	if refused != "" {
		s, due := operation.Finish(state, op, true, refused+"; no server was changed")
		sec.Version++
		sec.Users.NextDefault = sec.Users.Default.OrNil()
		put(&s, state, sec)
		s.Events = append(s.Events, operation.Event(state, sec.Group, op, "group "+sec.Group+" keeps its current users", refused))
		return s, due
	}
	if sec.TLS == nil || next.Users.UserList().ByCertificate() == sec.Users.UserList().ByCertificate() {
		return applyUsers(state, op, next, own)
	}
	// Enabling or disabling certificate logins needs a sentinel restart, as a revocation does.
	next.TLS = next.TLS.Clone()
	next.TLS.Changed, next.TLS.Withdrawn = next.Version+1, next.Version+1
	summary, err := o.Certifier.Summary(next)
	if err != nil {
		return operation.Wait(op, err.Error())
	}
	s, due := applyUsers(state, op, next, own)
	s.Groups[0].Certified = summary
	return s, due
}

// applyUsers applies the secret's users and takes one step toward own and the default user's accepted rules.
func applyUsers(state fleet.State, op fleet.Operation, sec fleet.Secret, own fleet.OwnUsers) (operation.Step, bool) {
	sec.Users.Advance(own)
	sec.Users.Change = sec.Version + 1
	return change(state, op, fleet.OperationApplying, sec)
}

// validationResults returns the nodes that have yet to validate the proposal, and any rejection. Nodes that
// lack the proposal were excluded and are ignored.
func validationResults(state fleet.State, sec fleet.Secret) (waits []string, refused string) {
	if sec.Users.Proposal == 0 {
		return nil, "Consul has lost the proposed users; apply the spec again"
	}
	var why []string
	away := nodesBehind(state, health.Members(state, sec.Group))
	validated := func(i health.Member) bool {
		return i.Last.Users != nil && i.Last.Users.Validated == sec.Users.Proposal
	}
	refuse := nodesWith(health.Members(state, sec.Group), func(i health.Member) bool {
		refuses := validated(i) && i.Last.Users.Refused != ""
		if refuses {
			why = append(why, i.Node+": "+i.Last.Users.Refused)
		}
		return refuses
	})
	if len(refuse) > 0 {
		refused = "the users were rejected by " + listNames(refuse) + " (" + slices.Min(why) + ")"
	}
	return outside(nodesWith(health.Members(state, sec.Group), func(i health.Member) bool { return !validated(i) }), away), refused
}

// WithUsers returns sec with its users replaced. Existing users keep their passwords. A new user's
// password is generated or taken from given, which is keyed by fleet.UserPassword.
func WithUsers(sec fleet.Secret, users []fleet.UserSpec, given map[string]string, secrets operation.Secrets) (_ fleet.Secret, err error) {
	was := sec.Users.Copy()
	sec.Users = was.Copy()
	sec.Users.All = nil
	for _, spec := range users {
		var u fleet.User
		switch had := was.Find(spec.Name); {
		case spec.Certificate:
		case had != nil && had.Sealed != "":
			u = *had
		case spec.Password.File == "":
			u.Sealed, err = secrets.Generate(sec)
		default:
			u.Sealed = given[fleet.UserPassword(sec.Group, spec.Name)]
			if u.Sealed == "" {
				err = fmt.Errorf("the password of user %s was not stored with the spec; apply the spec again", spec.Name)
			}
		}
		u.UserSpec = spec
		if err != nil {
			return sec, err
		}
		sec.Users.All = append(sec.Users.All, u)
	}
	gone := slices.DeleteFunc(slices.Concat(was.Gone, fleet.UserNames(was.UserList().Users)), func(name string) bool { return sec.Users.Find(name) != nil })
	sec.Users.Gone = gone[max(0, len(gone)-maxRemovedUsers):]
	return secrets.Reseal(sec, sec.Recipient) // a given password may predate a key rotation
}

func finishUsers(state fleet.State, op fleet.Operation, sec fleet.Secret) (operation.Step, bool) {
	outcome := "group " + sec.Group + " has no application users"
	if names := fleet.UserNames(sec.Users.UserList().Users); len(names) > 0 {
		outcome = "each instance of group " + sec.Group + " has the users " + listNames(names)
	}
	if sec.Users.Default.Restrict() {
		outcome += "; the default user has the rules " + strings.Join(sec.Users.Default, " ")
	}
	if sec.Users.Own == fleet.OwnUsersUsed {
		outcome += "; redfleet logs in with its own users"
	}
	if sec.Next+sec.Former != "" {
		outcome += "; the group's password is still being replaced (see redfleet operations)"
	}
	if away := nodesBehind(state, health.Members(state, sec.Group)); len(away) > 0 {
		outcome += "; skipped until their agents reach Consul: " + strings.Join(away, ", ")
	}
	s, due := operation.Finish(state, op, false, outcome)
	s.Events = append(s.Events, operation.Completed(state, sec.Group, op, "user update", outcome))
	return s, due
}
