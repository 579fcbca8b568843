package rotation

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// CertificateKinds returns the operations that change a group's certificates.
func CertificateKinds() operation.Kinds {
	return operation.Kinds{{
		Name: fleet.OperationCertify, Next: certify, Own: followSpec, Describe: describeCertify, KeepsSpec: true, Phases: []fleet.OperationPhase{fleet.OperationRunning},
	}, {
		Name: fleet.OperationNewIssuer, Next: newIssuer, Own: resumeIssuer, KeepsSpec: true,
		Phases: []fleet.OperationPhase{fleet.OperationAccepting, fleet.OperationSwitching, fleet.OperationClosing},
		Describe: func(op fleet.Operation) string {
			return "issuer rotation for group " + strings.Join(op.Groups, ", ")
		},
	}}
}

func describeCertify(op fleet.Operation) string {
	groups := strings.Join(op.Groups, ", ")
	switch c := op.Certify; {
	case c.Authority.Chain != "":
		return "replacement of the fleet CA"
	case c.Add.PEM != "":
		return "new client certificate in group " + groups + " for " + c.Add.Name
	case len(c.Revoke) > 0:
		return "certificate revocation in group " + groups + " for " + strings.Join(c.Revoke, ", ")
	}
	return "certificate update for group " + groups
}

// secretOf returns a group's secret for modification, or a reason to wait, such as a node having a
// newer version.
func secretOf(state fleet.State, group string, o operation.Options) (sec fleet.Secret, waits string) {
	sec, err := o.Secrets.Of(group)
	if err != nil {
		return sec, err.Error()
	}
	sec.TLS = sec.TLS.Clone()
	return sec, whyAhead(state, health.Members(state, group))
}

// putCertificates writes the next version of a secret. Set withdraws if the change does more than
// extend trust.
func putCertificates(s *operation.Step, state fleet.State, sec fleet.Secret, withdraws bool, o operation.Options) error {
	sec.Version++
	sec.TLS.Changed = sec.Version
	if withdraws {
		sec.TLS.Withdrawn = sec.Version
	}
	summary, err := o.Certifier.Summary(sec)
	if err != nil {
		return err
	}
	put(s, state, sec)
	s.Groups[len(s.Groups)-1].Certified = summary
	return nil
}

// followSpec creates a group's first issuer and keeps it consistent with the spec and the fleet CA.
func followSpec(state fleet.State, o operation.Options) (operation.Step, bool) {
	for _, g := range state.Spec.Spec.Groups {
		rec, created := state.Groups[g.Name]
		if !created || !g.UsesTLS() && rec.Certified == nil {
			continue
		}
		ca, err := o.Certifier.Authority()
		wanted := state.Spec.CertificatesOf(g)
		c := rec.Certified
		complete := c != nil && len(c.Issued) >= len(c.Clients) // 0.6.0 wrote only Clients
		if err != nil || complete && c.Authority == ca && c.Equal(wanted) {
			continue
		}
		if s, due := follow(state, rec, wanted, o); due {
			return s, true
		}
	}
	return operation.Step{}, false
}

func follow(state fleet.State, rec fleet.Group, wanted fleet.CertificatesSpec, o operation.Options) (s operation.Step, due bool) {
	was, waits := secretOf(state, rec.Name, o)
	if waits != "" || was.TLS == nil && rec.TLS.Certified() { // the instances would reject a new issuer; see recoverSecretParts
		return s, false
	}
	if was.TLS != nil && o.Certifier.Later(was.TLS.Authority) {
		return operation.Step{Authority: &was.TLS.Authority, Events: []fleet.Event{{At: state.Now, Group: rec.Name, What: "recovered the fleet CA from the secret of group " + rec.Name,
			Why: "Consul had an older CA: it was restored from a snapshot taken before redfleet tls use-ca"}}}, true
	}
	sec, err := o.Certifier.Sign(was, false)
	if err != nil {
		return s, false
	}
	sec.TLS.CertificatesSpec = wanted
	withdraws := was.TLS == nil || was.TLS.Authority.Chain != sec.TLS.Authority.Chain || !slices.Equal(was.TLS.Names, wanted.Names)
	if !withdraws && was.TLS.Equal(wanted) { // only the group record is outdated
		rec.Certified, err = o.Certifier.Summary(was)
		return operation.Step{Groups: []fleet.Group{rec}}, err == nil
	}
	if rec.Phase == fleet.PhaseServing { // during an operation, an instance may briefly lack the new version
		s, _ = operation.Advance(state, operation.New(o.ID(), "the coordinator", state.Now, fleet.OperationCertify, []string{rec.Name}), fleet.OperationRunning, "")
	}
	err = putCertificates(&s, state, sec, withdraws, o)
	return s, err == nil
}

// certify applies one change and completes when all reporting instances have it.
func certify(state fleet.State, op fleet.Operation, o operation.Options) (operation.Step, bool) {
	switch {
	case !operation.Begun(op) && op.Certify.Authority.Chain != "":
		return takeAuthority(state, op, o)
	case !operation.Begun(op):
		return changeClients(state, op, o)
	}
	ca, err := o.Certifier.Authority()
	var away []string
	for _, group := range op.Groups {
		if c := state.Groups[group].Certified; c != nil && err == nil && c.Authority != ca && serves(state, group) {
			return operation.Wait(op, "waiting for the CA to sign the issuer of group "+group)
		}
		for _, node := range nodesLacking(state, group) {
			if health.IsOnline(state, node) {
				return operation.Wait(op, waitsFor(state, group, node))
			}
			away = append(away, node)
		}
	}
	outcome := describeCertify(op)
	if len(away) > 0 {
		outcome += "; still pending on nodes that are not reporting: " + listNames(slices.Compact(slices.Sorted(slices.Values(away))))
	}
	return operation.Finish(state, op, false, outcome)
}

func takeAuthority(state fleet.State, op fleet.Operation, o operation.Options) (operation.Step, bool) {
	record, err := o.Certifier.Take(op.Certify.Authority)
	op.Certify.Authority.Key = ""
	if err != nil {
		return operation.Finish(state, op, true, err.Error()+"; nothing was changed")
	}
	s, due := operation.Advance(state, op, fleet.OperationRunning, "")
	s.Authority = &record
	s.Events = append(s.Events, operation.Event(state, "", op, describeCertify(op), op.By+" requested operation "+op.ID))
	return s, due
}

func changeClients(state fleet.State, op fleet.Operation, o operation.Options) (operation.Step, bool) {
	group := strings.Join(op.Groups, ", ")
	if _, created := state.Groups[group]; !created {
		return operation.Finish(state, op, true, "the fleet has no group "+group)
	}
	if !serves(state, group) {
		return operation.Wait(op, "waiting for group "+group+" to start serving")
	}
	sec, waits := secretOf(state, group, o)
	if waits != "" {
		return operation.Wait(op, waits)
	}
	if why := RefusedClients(sec, op.Certify, state); why != "" {
		return operation.Finish(state, op, true, why+"; nothing was changed")
	}
	crowded := len(sec.TLS.Clients) >= maxClients
	sec.TLS.Clients = slices.DeleteFunc(sec.TLS.Clients, func(c fleet.ClientCertificate) bool {
		settled := crowded || !c.Revoked.IsZero() || c.Name == op.Certify.Add.Name // else its client may be locked out
		return state.Now.After(c.Ends) && settled && !slices.Contains(op.Certify.Revoke, c.ID)
	})
	for i, c := range sec.TLS.Clients {
		if slices.Contains(op.Certify.Revoke, c.ID) && c.Revoked.IsZero() {
			sec.TLS.Clients[i].Revoked, sec.TLS.Clients[i].PEM = state.Now, ""
			if c.Name == fleet.AdoptedCA {
				sec.TLS.Adopted.AuthClients = "yes"
			}
		}
	}
	if op.Certify.Add.PEM != "" {
		sec.TLS.Clients = append(sec.TLS.Clients, op.Certify.Add)
	}
	s, due := operation.Advance(state, op, fleet.OperationRunning, "")
	if err := putCertificates(&s, state, sec, len(op.Certify.Revoke) > 0, o); err != nil {
		return operation.Finish(state, op, true, err.Error()+"; nothing was changed")
	}
	s.Events = append(s.Events, operation.Event(state, group, op, describeCertify(op), op.By+" requested operation "+op.ID))
	return s, due
}

// maxClients keeps a secret small enough for an agent's report and recovery offer.
const maxClients = 100

// RefusedClients returns why the change to the client certificates in sec is not allowed, or "".
func RefusedClients(sec fleet.Secret, how fleet.Certify, state fleet.State) string {
	if sec.TLS == nil {
		return fleet.NoCertificates(sec.Group)
	}
	if why := refusedWhileAdopted(state, sec, how); why != "" {
		return why
	}
	valid := 0
	for _, c := range sec.TLS.Clients {
		if c.Revoked.IsZero() && !state.Now.After(c.Ends) {
			valid++
		}
	}
	if how.Add.PEM != "" && valid >= maxClients {
		return fmt.Sprintf("group %s has reached the limit of %d client certificates; revoke one: redfleet tls list %s", sec.Group, valid, sec.Group)
	}
	return ""
}

// nodesLacking returns the nodes with an instance that lacks the group's newest certificates. A stopped
// instance is up to date once its node has the secret, since its files are written before it
// starts.
func nodesLacking(state fleet.State, group string) []string {
	c := state.Groups[group].Certified
	if c == nil {
		return nil
	}
	return nodesWith(health.Members(state, group), func(i health.Member) bool {
		if i.Last.Certificate != nil {
			return i.Last.Certificate.Has < c.Changed
		}
		shows := i.Last.Redis != nil && i.Goal.TLS.Secure() || i.Last.Sentinel != nil && i.Goal.TLS.Switched()
		return shows && !unmoved(i) || i.Last.SecretVersion < c.Changed
	})
}

func waitsFor(state fleet.State, group, node string) string {
	for _, i := range health.Members(state, group) {
		switch c := i.Last.Certificate; {
		case i.Node != node || c == nil:
		case c.Problem != "":
			return "waiting for " + node + ": " + c.Problem
		case c.Due && i.Goal.Kind == fleet.KindSentinel:
			return "waiting for the sentinels to restart one at a time, which requires all of them to be up and no other operation in the group"
		}
	}
	return "waiting for " + node
}

// newIssuer rotates the issuer like a password: all instances trust the new issuer, then use it,
// then drop the old one. Each step waits for all instances and for the grace period.
func newIssuer(state fleet.State, op fleet.Operation, o operation.Options) (operation.Step, bool) {
	group := strings.Join(op.Groups, ", ")
	if !serves(state, group) {
		return operation.Finish(state, op, true, "group "+group+" is not serving")
	}
	sec, waits := secretOf(state, group, o)
	switch {
	case waits != "":
		return operation.Wait(op, waits)
	case sec.TLS == nil:
		return operation.Finish(state, op, true, fleet.NoCertificates(group))
	case !operation.Begun(op) && whyUnmoved(state, group) != "":
		return operation.Finish(state, op, true, whyUnmoved(state, group)+"; nothing was changed")
	case !operation.Begun(op):
		return beginIssuer(state, op, sec, o)
	}
	if waits := awaitedIssuer(state, op, group); waits != "" {
		return waitForNodes(state, op, waits, nodesLacking(state, group))
	}
	c, phase := sec.TLS, fleet.OperationSwitching
	switch until := op.Since.Add(op.Rotation.Grace.Std()); {
	case len(c.Issuers()) == 1:
		outcome := "group " + group + " now trusts only the new issuer"
		if c.SiteTrust != "" {
			outcome += "; the other site trusts the old one until you " + fleet.UpdateTrust(group)
		}
		s, due := operation.Finish(state, op, false, outcome)
		s.Events = append(s.Events, operation.Completed(state, group, op, "issuer rotation", outcome))
		return s, due
	case c.Next.Own != "" && c.SiteTrust != "" && !siteTrusts(state, group, c.Changed):
		return operation.Wait(op, "waiting for the other site to trust the new issuer: "+fleet.UpdateTrust(group))
	case state.Now.Before(until):
		return operation.Wait(op, "two issuers are trusted; the next step starts at "+until.UTC().Format("2006-01-02 15:04:05")+" UTC")
	case c.Next.Own != "":
		c.Issuer, c.Next, c.Former = c.Next, fleet.Issuer{}, c.Issuer
		c.Adopted.Supplied, c.Adopted.Client = false, ""
	default:
		c.Former, phase = fleet.Issuer{}, fleet.OperationClosing
	}
	s, due := operation.Advance(state, op, phase, "")
	if err := putCertificates(&s, state, sec, true, o); err != nil {
		return operation.Wait(op, err.Error())
	}
	return s, due
}

// beginIssuer starts an issuer rotation, or takes over one in progress.
func beginIssuer(state fleet.State, op fleet.Operation, sec fleet.Secret, o operation.Options) (operation.Step, bool) {
	asked := op
	op, ended := takeOver(state, op)
	phase := fleet.OperationAccepting
	if sec.TLS.Former.Own != "" {
		phase = fleet.OperationSwitching
	}
	s, due := operation.Advance(state, op, phase, "")
	s.Operations = append(s.Operations, ended...)
	if len(sec.TLS.Issuers()) > 1 {
		return s, due
	}
	sec, err := o.Certifier.Sign(sec, true)
	if err == nil {
		sec.TLS.Grace = op.Rotation.Grace
		err = putCertificates(&s, state, sec, false, o)
	}
	if err != nil {
		return operation.Wait(asked, err.Error())
	}
	s.Events = append(s.Events, operation.Event(state, sec.Group, op, "rotating the issuer of group "+sec.Group, op.By+" requested operation "+op.ID))
	return s, due
}

// siteTrusts reports whether an agent has seen that the other site trusts the new issuer. Switching
// earlier would cut off both replication and fencing.
func siteTrusts(state fleet.State, group string, changed int) bool {
	return slices.ContainsFunc(health.Members(state, group), func(i health.Member) bool {
		return i.Last.Site != nil && i.Last.Site.IssuerTrusted == changed
	})
}

func awaitedIssuer(state fleet.State, op fleet.Operation, group string) string {
	for _, node := range nodesLacking(state, group) {
		switch {
		case health.IsOnline(state, node):
			return waitsFor(state, group, node)
		case !slices.Contains(op.Rotation.Without, node):
			return fmt.Sprintf("waiting for %s, whose agent is not reporting; to continue without it, which loses no data: "+
				"redfleet tls new-issuer %s --without %s", node, group, node)
		case runs(assess.Group(state, group), node):
			return "waiting for " + node + ", which would be locked out: its instances are running but its agent is not reporting; start " +
				"the agent or stop the instances"
		}
	}
	return ""
}

// resumeIssuer resumes a rotation whose operation was lost, so that no group keeps two issuers.
func resumeIssuer(state fleet.State, o operation.Options) (operation.Step, bool) {
	two := map[string]bool{}
	for name, rec := range state.Groups {
		if rec.Certified != nil && rec.Certified.TwoIssuers && serves(state, name) && !state.Rotates(name) {
			two[name] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(two)) {
		if sec, waits := secretOf(state, name, o); waits == "" && sec.TLS != nil && len(sec.TLS.Issuers()) > 1 {
			op := operation.New(o.ID(), "the coordinator", state.Now, fleet.OperationNewIssuer, []string{name})
			op.Rotation.Grace = sec.TLS.Grace
			return beginIssuer(state, op, sec, o)
		}
	}
	return operation.Step{}, false
}
