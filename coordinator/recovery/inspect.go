// Package recovery implements `redfleet recover`, which restores the records that Consul has lost.
// It reads the agents' offers and writes the plan from package rebuild. The control record is
// written last and commits the rest.
//
// Recovery has its own lock, so coordinators can keep running. They write nothing while a fleet's
// agents report and the control record is missing (package plan), and every recovery transaction
// fails once it exists (promise one-election, hazard K8).
package recovery

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/rebuild"
	"github.com/redfleet/redfleet/internal/config/ports"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

// Options configures a recovery.
type Options struct {
	Client *consul.Client
	Fleet  string
	Key    secret.Key
	// Spec is the operator's spec, which must match the goals. It is optional.
	Spec *fleet.Spec
	// UnnamedLevels lists the groups whose file names no durability. They keep the level of their goals.
	UnnamedLevels []string
	// OmittedPorts has the ports that the file omits. The groups keep those of their goals.
	OmittedPorts map[string]ports.Omitted
	// Without lists permanently lost nodes.
	Without []string
	// Who names the operator in the event and lock.
	Who     string
	Effects effect.Runner
	Now     func() time.Time
}

// Finding is the result of Plan.
type Finding struct {
	Plan rebuild.Plan
	// Spec is the record that is written.
	Spec fleet.SpecRecord
	// Offers and Reports are the plan's inputs.
	Offers  map[string]fleet.Recovery
	Reports map[string]fleet.ReportRecord
	// There lists the keys written by an interrupted run.
	There []string
	// Refused lists why nothing may be written.
	Refused []string
	// specThere is set if Consul already has a spec.
	specThere bool
	// ops are the remaining writes; final joins the commit.
	ops, final []consul.Op
}

// Plan plans a recovery without writing anything.
func Plan(ctx context.Context, o Options) (Finding, error) {
	keys := fleet.KeysOf(o.Fleet)
	entries, err := o.Client.List(ctx, keys.Prefix())
	if err != nil {
		return Finding{}, fmt.Errorf("reading the records of fleet %q: %w", o.Fleet, err)
	}
	state := records.StateOf(o.Fleet, entries, o.Now())
	f := Finding{Reports: state.Reports}
	if state.Control != nil {
		f.refuse("Consul is not empty: it has the control record of fleet %s, at epoch %d. After restoring an older snapshot, this "+
			"command is not needed: the coordinator recovers newer changes from the agents", state.Control.FleetID, state.Control.Committed)
		return f, nil
	}
	f.Offers = f.offers(keys, entries)
	f.Plan = rebuild.Make(rebuild.Found{
		Fleet: o.Fleet, Now: o.Now(), Offers: f.Offers, Reports: state.Reports, Without: o.Without, Recipient: o.Key.Recipient(),
	})
	f.Refused = append(f.Refused, f.Plan.Refused...)
	if len(f.Offers) == 0 || len(f.Plan.Goals) == 0 {
		return f, nil
	}
	f.checkDecryption(o.Key)
	f.spec(o, state)
	err = errors.Join(f.compare(keys, entries), f.wantSpec(o.Fleet, entries))
	slices.Sort(f.Refused)
	return f, err
}

func (f *Finding) refuse(format string, args ...any) {
	f.Refused = append(f.Refused, fmt.Sprintf(format, args...))
}

// offers decodes the recovery records. An unreadable record is refused, not treated as missing.
func (f *Finding) offers(keys fleet.Keys, entries []consul.Entry) map[string]fleet.Recovery {
	out := map[string]fleet.Recovery{}
	for _, e := range entries {
		if !strings.HasPrefix(e.Key, keys.Recoveries()) {
			continue
		}
		r, err := records.Decode[fleet.Recovery](e.Key, e.Value)
		if err != nil {
			f.refuse("%v", err)
			continue
		}
		out[r.Node] = r
	}
	return out
}

// checkDecryption checks that key decrypts every secret. That proves ownership of the fleet, and coordinators
// could not work with another key.
func (f *Finding) checkDecryption(key secret.Key) {
	for _, s := range f.Plan.Secrets {
		if _, err := key.Decrypt(s.Sealed, s.Recipient); err != nil {
			f.refuse("the password of group %s: %v; use the fleet key that the nodes have", s.Group, err)
		} else if nodes := f.unverifiedNodes(key, s); len(nodes) > 0 {
			f.refuse("the secret of group %s sent by %s is not signed by a coordinator, and a node with a node key could have forged "+
				"it; stop that node's agent, remove its recovery record, and exclude it with --without", s.Group, strings.Join(nodes, ", "))
		} else if s.Recipient == key.Newest() { // the newer of two keys is current once any secret uses it
			f.Plan.Control.Recipient = s.Recipient
		}
	}
}

// unverifiedNodes returns the nodes that offer s if it is unsigned and none of them has the fleet key.
// Ciphertext is not bound to a group.
func (f *Finding) unverifiedNodes(key secret.Key, s fleet.Secret) (nodes []string) {
	if key.Signed(s.Recipient, fleet.SignedSecret, s.Content(), s.Signature) {
		return nil
	}
	var keyed []string
	for node, offer := range f.Offers {
		for _, kept := range offer.Secrets {
			if kept.Group == s.Group {
				keyed = append(keyed, kept.KeyNodes...)
			}
			if reflect.DeepEqual(kept, s) {
				nodes = append(nodes, node)
			}
		}
	}
	if len(s.KeyNodes) == 0 && slices.ContainsFunc(nodes, func(node string) bool { return !f.Reports[node].Report.OwnKey && !slices.Contains(keyed, node) }) {
		return nil
	}
	slices.Sort(nodes)
	return nodes
}

// compare determines the writes still needed. Matching records come from an interrupted run
// (promise resumable); other records are never overwritten.
func (f *Finding) compare(keys fleet.Keys, entries []consul.Entry) error {
	want, err := f.wantedRecords(keys)
	if err != nil {
		return err
	}
	there := map[string]consul.Entry{}
	for _, e := range entries {
		if isRecord(keys, e.Key) {
			there[e.Key] = e
		}
	}
	for _, r := range want {
		e, found := there[r.key]
		delete(there, r.key)
		switch {
		case !found:
			f.ops = append(f.ops, consul.Create(r.key, r.value))
		case len(e.Value) == 0: // a placeholder for a watch
			f.ops = append(f.ops, consul.CAS(r.key, r.value, e.Index))
		case r.same(e):
			f.There = append(f.There, r.key)
		default:
			f.refuse("Consul is not empty: %s exists and differs from the agents' state; delete it if it is not needed", r.key)
		}
	}
	for key, e := range there {
		if len(e.Value) > 0 {
			f.refuse("Consul is not empty: %s exists, but no agent knows of it; delete it if it is not needed", key)
		}
	}
	return nil
}

func isRecord(keys fleet.Keys, key string) bool {
	for _, dir := range []string{keys.Groups(), keys.Goals(), keys.Secret("")} {
		if strings.HasPrefix(key, dir) {
			return key != keys.Authority()
		}
	}
	return false
}

// ErrLocked means that another recovery holds the lock.
var ErrLocked = errors.New("another redfleet recover is in progress")

// ErrChanged means that the finding changed after it was shown.
var ErrChanged = errors.New("the agents' recovery records have changed")
