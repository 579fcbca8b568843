package stored

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/config/revisions"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/insync"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// kind is a kind of record: the pattern of its keys, the first release whose fixtures must have one, and its check.
type kind struct {
	pattern, first string
	open           func(r release, key string, value []byte)
}

func kinds() []kind {
	return []kind{
		{"redfleet/shop/spec", firstRelease, nil},  // TestSpec
		{"redfleet/shop/lease", firstRelease, nil}, // a name
		{"redfleet/shop/drill", firstRelease, nil}, // a name
		{"redfleet/shop/news/*", withBackups, nil}, // a number
		{"redfleet/shop/spec/*/*", withBackups, whole[fleet.SpecRecord]},
		{"redfleet/shop/control", firstRelease, whole[fleet.Control]},
		{"redfleet/shop/group/*", firstRelease, whole[fleet.Group]},
		{"redfleet/shop/goal/*", firstRelease, openGoal},
		{"redfleet/shop/report/*", firstRelease, whole[fleet.Report]},
		{"redfleet/shop/event/*", firstRelease, whole[fleet.Event]},
		{"redfleet/shop/secret/[^.]*", firstRelease, openSecret},
		{"redfleet/shop/secret/.authority", withBackups, openAuthority},
		{"redfleet/shop/request/*", withBackups, whole[fleet.Operation]},
		{"redfleet/shop/proxy/*", withBackups, whole[fleet.ProxyReport]},
		{"redfleet/shop/claim/*.in-sync", withPositions, whole[insync.Record]},
		{"redfleet/shop.groups/*/records", withBackups, whole[fleet.GroupView]},
		{"redfleet/shop.groups/*/events", withBackups, whole[fleet.History]},
		{"redfleet/shop.groups/.routes/*", withBackups, openRoute},
		{"redfleet/shop.revisions/*", withBackups, openRevision},
		{"redfleet/shop.audit/*/*", withBackups, whole[fleet.Audit]},
	}
}

// TestRecords opens every key that a release left in Consul.
func TestRecords(t *testing.T) {
	eachRelease(t, firstRelease, func(_ *testing.T, r release) { r.openAll(kinds(), r.records("consul")) })
}

// openAll checks each value by its kind. Every value must have a kind, and every kind of the release a value.
func (r release) openAll(kinds []kind, values map[string][]byte) {
	names := slices.Sorted(maps.Keys(values))
	for _, name := range names {
		i := slices.IndexFunc(kinds, func(k kind) bool { return matches(k.pattern, name) })
		switch {
		case len(values[name]) == 0: // a lock, or created for a watch
		case i < 0:
			r.t.Errorf("no test opens %s", name)
		case kinds[i].open != nil:
			kinds[i].open(r, name, values[name])
		}
	}
	for _, k := range kinds {
		if r.since(k.first) && !slices.ContainsFunc(names, func(name string) bool { return matches(k.pattern, name) }) {
			r.t.Errorf("the fixtures have no %s", k.pattern)
		}
	}
}

func decode[T any](r release, key string, value []byte) T {
	r.t.Helper()
	record, err := records.Decode[T](key, value)
	errtest.Must(r.t, err)
	checkWhole(r.t, key, value, record)
	return record
}

func whole[T any](r release, key string, value []byte) { decode[T](r, key, value) }

func openGoal(r release, key string, value []byte) { r.checkGoal(decode[fleet.Goal](r, key, value)) }

// checkGoal verifies a goal's signature. That covers today's encoding, so it also fails if fields are added without
// omitempty, or are reordered.
func (r release) checkGoal(g fleet.Goal) {
	if g.Signature != "" && !r.key.Signed(r.key.Recipient(), fleet.SignedGoal, g.Content(), g.Signature) {
		r.t.Errorf("the signature of the goal of %s is no longer valid", g.Node)
	}
}

func openSecret(r release, key string, value []byte) {
	r.checkSecret(r.key, decode[fleet.Secret](r, key, value))
}

// checkSecret decrypts all of a secret, and compares its password with the one that the release showed.
func (r release) checkSecret(key secret.Key, s fleet.Secret) {
	opened, err := state.OpenSecret(key, s)
	errtest.Must(r.t, err)
	passwords := map[string]secret.Password{s.Group: opened.Shown}
	if s.Group == "sessions" && r.since(withBackups) {
		if opened.Issuer == nil || len(opened.OfUsers["app"]) != 1 {
			r.t.Fatal("the secret of sessions lacks its issuer or its user")
		}
		passwords["app"] = opened.OfUsers["app"][0]
	}
	for name, got := range passwords {
		if want := strings.TrimSpace(string(r.archive("keys")["keys/"+name+".password"].content)); got.Reveal() != want {
			r.t.Errorf("the password of %s is %q, want %q", name, got.Reveal(), want)
		}
	}
	if s.Signature != "" && !r.key.Signed(s.Recipient, fleet.SignedSecret, s.Content(), s.Signature) {
		r.t.Errorf("the signature of the secret of %s is no longer valid", s.Group)
	}
}

func openAuthority(r release, key string, value []byte) {
	_, err := pki.DecryptAuthority(r.key, decode[fleet.Authority](r, key, value))
	errtest.Must(r.t, err)
}

func openRoute(r release, key string, value []byte) {
	route, err := records.Decode[fleet.Route](key, value)
	errtest.Must(r.t, err)
	// The outer fields of a wrapped route are a decoy for proxies up to 0.3.0.
	var wrapped struct {
		Route json.RawMessage `json:"synchronous_route"`
	}
	errtest.Must(r.t, json.Unmarshal(value, &wrapped))
	if wrapped.Route != nil {
		value = wrapped.Route
	}
	checkWhole(r.t, key, value, route)
	r.checkRoute(route)
}

// checkRoute decrypts a route's issuer with the proxy key.
func (r release) checkRoute(route fleet.Route) {
	if route.Synchronous != (route.Group == "ledger") || len(route.Servers) == 0 {
		r.t.Errorf("the route of %s is %+v", route.Group, route)
	}
	if route.Group != "sessions" {
		return
	}
	key := errtest.Value(secret.ParseKey("proxy.key", r.archive("keys")["keys/proxy.key"].content))
	key = errtest.Value(key.ForProxy(route.Group))
	issuer, err := pki.DecryptIssuer(key, fleet.Secret{Group: route.Group, TLS: route.Certificates})
	if issuer == nil {
		r.t.Errorf("the route of %s has no issuer: %v", route.Group, err)
	}
}

// openRevision checks the compressed spec. TestAnswers covers the other fields.
func openRevision(r release, key string, value []byte) {
	var stored struct {
		Revision int
		Spec     []byte
	}
	errtest.Must(r.t, json.Unmarshal(value, &stored))
	text := errtest.Value(gunzip(stored.Spec))
	client := errtest.Value(consul.New(consul.Options{Address: r.consul(map[string][]byte{key: value})[1]}))
	defer client.Close()
	list, err := revisions.List(r.t.Context(), client, parse[fleet.Spec](r.t, key, text))
	if err != nil || len(list) != 1 || list[0].Number != stored.Revision {
		r.t.Fatalf("%s is read as %+v, %v", key, list, err)
	}
	checkWhole(r.t, key, text, list[0].Spec)
}

// TestSpec reads the spec as one record and per group, and checks that it still equals the file that was applied.
func TestSpec(t *testing.T) {
	eachRelease(t, firstRelease, func(t *testing.T, r release) {
		values := r.records("consul")
		forms := []map[string][]byte{values}
		if r.since(withBackups) {
			single := maps.Clone(values)
			maps.DeleteFunc(single, func(key string, _ []byte) bool { return strings.HasPrefix(key, "redfleet/shop/spec/") })
			maps.Copy(single, r.records("consul-before-migrate"))
			forms = append(forms, single)
		}
		r.providePassword()
		for _, values := range forms {
			r.checkSpec(values)
			r.run(r.consul(values), "plan", r.path("fleet.toml"), "--detailed-exitcode", "--key", r.keyFile())
		}
	})
}

func (r release) checkSpec(values map[string][]byte) {
	const key = "redfleet/shop/spec"
	var entries []consul.Entry
	for key, value := range values {
		entries = append(entries, consul.Entry{Key: key, Value: value, Index: 1})
	}
	spec, err := records.SpecOf("shop", entries)
	errtest.Must(r.t, err)

	var index struct {
		Rest  json.RawMessage
		Parts []string
	}
	errtest.Must(r.t, json.Unmarshal(values[key], &index))
	if index.Rest == nil { // format 1
		index.Rest = values[key]
	}
	checkWhole(r.t, key, index.Rest, spec.Record)
	for i, part := range index.Parts {
		checkWhole(r.t, key+"/"+part, values[key+"/"+part], spec.Record.Of(spec.Record.Spec.Groups[i]))
	}
}
