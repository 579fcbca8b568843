package deploy

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/renameio/v2"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/join"
	"github.com/redfleet/redfleet/admin/setup"
	"github.com/redfleet/redfleet/internal/config/revisions"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

const (
	// recordFile holds a record on each coordinator's host.
	recordFile = join.Etc + "/deploy.json"
	// revisionFile holds the revisions of hosts.toml and of the spec that this copy of the directory last deployed.
	revisionFile   = "revision"
	revisionFormat = "hosts %d\nspec %d\n"
	maxChanges     = 200
	// consulBinaryValue is the key in record.Values of the digests of the files that consul.binary names.
	consulBinaryValue = "the checksum of consul.binary"
)

// record describes the deployed hosts.toml. Consul has the history of the spec.
type record struct {
	Revision int    `json:"revision"`
	Text     string `json:"text"`
	// Spec is the text of fleet.toml, for a pull while Consul is down.
	Spec string `json:"spec"`
	// Values holds the settings that affect the fleet, and Changes their history, oldest first.
	Values  map[string]string `json:"values"`
	Changes []change          `json:"changes"`
}

// change is an earlier value of a setting. An empty value is one that was not set.
type change struct {
	Revision int       `json:"revision"`
	By       string    `json:"by"`
	At       time.Time `json:"at"`
	Key      string    `json:"key"`
	Old      string    `json:"old"`
}

// valuesOf returns the settings of hosts.toml that do not depend on the operator's computer.
func valuesOf(hosts specfile.Hosts) map[string]string {
	values := map[string]string{}
	if hosts.Secure {
		values["secure"] = "true"
	}
	if optional := hosts.OptionalClientCerts; optional != nil {
		values["optional_client_certs"] = strconv.FormatBool(*optional)
	}
	values["plaintext_groups"] = strings.Join(slices.Sorted(slices.Values(hosts.PlaintextGroups)), ", ")
	for _, h := range hosts.Hosts {
		values["host "+h.Name] = h.Address
		labels := strings.TrimSuffix(strings.TrimPrefix(fmt.Sprint(h.Labels), "map["), "]")
		for key, value := range map[string]string{"roles": strings.Join(slices.Sorted(slices.Values(h.Roles)), ", "), "zone": h.Zone,
			"labels": labels, "join_flags": strings.Join(h.JoinFlags, " ")} {
			values["host "+h.Name+": "+key] = value
		}
	}
	maps.DeleteFunc(values, func(_, value string) bool { return value == "" })
	return values
}

// values returns what a deployment of this directory records.
func (d *directory) values() map[string]string {
	values := valuesOf(d.hosts)
	for key, value := range d.settings {
		if value != "" && isHidden(key) {
			values[key] = digest(value)
		} else if value != "" {
			values[key] = value
		}
	}
	for _, arch := range slices.Sorted(maps.Keys(d.binaries)) {
		values[consulBinaryValue] += fmt.Sprintf("%.8s", d.binaries[arch].sum)
	}
	return values
}

// newestRecord returns the record with the highest revision on any host.
func newestRecord(hosts []*host) (newest record) {
	for _, h := range hosts {
		var r record
		if json.Unmarshal(h.facts.files[recordFile], &r) == nil && r.Revision > newest.Revision {
			newest = r
		}
	}
	return newest
}

// next returns the record after a deployment of these values.
func (r record) next(text string, values map[string]string, by string, now time.Time) record {
	next := record{Revision: r.Revision, Text: text, Values: values, Changes: slices.Clone(r.Changes)}
	if !maps.Equal(r.Values, values) {
		next.Revision++
	}
	keys := slices.Concat(slices.Collect(maps.Keys(r.Values)), slices.Collect(maps.Keys(values)))
	for _, key := range slices.Compact(slices.Sorted(slices.Values(keys))) {
		if r.Revision > 0 && r.Values[key] != values[key] {
			next.Changes = append(next.Changes, change{next.Revision, by, now, key, r.Values[key]})
		}
	}
	next.Changes = next.Changes[max(0, len(next.Changes)-maxChanges):]
	return next
}

// reverted returns a line for each change after the revision seen that deploying values would reverse.
func (r record) reverted(seen int, values map[string]string) (lines []string) {
	for _, c := range r.Changes {
		host, _, isPart := strings.Cut(c.Key, ": ")
		reverted := values[c.Key] == c.Old && r.Values[c.Key] != c.Old
		hostInBoth := values[host] != "" && r.Values[host] != ""
		if c.Revision <= seen || !reverted || isPart && !hostInBoth {
			continue
		}
		what := fmt.Sprintf("%s would be %s instead of %s", c.Key, cmp.Or(c.Old, "absent"), cmp.Or(r.Values[c.Key], "absent"))
		if isHidden(c.Key) {
			what = specfile.UnitOf(c.Key) + " would be as before"
		}
		line := fmt.Sprintf("%s: %s, which undoes a change by %s at %s", setup.HostsFile, what, c.By,
			c.At.UTC().Format(time.DateTime+" MST"))
		if !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	return lines
}

// seenRevisions returns zero for a copy that has never been deployed.
func (d *directory) seenRevisions() (hosts, spec int) {
	text, _ := textfile.Read(d.path(revisionFile))
	_, _ = fmt.Sscanf(string(text), revisionFormat, &hosts, &spec)
	return hosts, spec
}

// saveRevisions notes that this copy has seen a revision of hosts.toml, and the current spec.
func (s *session) saveRevisions(ctx context.Context, hosts int) error {
	history, err := s.specHistory(ctx)
	if err != nil || len(history) == 0 {
		return err
	}
	return s.writeRevisions(hosts, history[len(history)-1].Number)
}

func (d *directory) writeRevisions(hosts, spec int) error {
	return renameio.WriteFile(d.path(revisionFile), fmt.Appendf(nil, revisionFormat, hosts, spec), 0o644)
}

func (s *session) specHistory(ctx context.Context) (history []revisions.Revision, _ error) {
	state, err := s.load(ctx)
	if err != nil || state.Spec == nil {
		return nil, err
	}
	err = consul.WithRetry(ctx, nil, func(ctx context.Context) (err error) {
		history, err = revisions.List(ctx, s.entry.consul, state.Spec.Spec)
		return err
	})
	return history, err
}

// checkRevisions refuses to undo changes that this copy of the directory has not seen.
func (r *run) checkRevisions() error {
	seenHosts, seenSpec := r.seenRevisions()
	lines := newestRecord(r.all).reverted(seenHosts, r.values())
	if r.state.Spec != nil {
		next := r.spec.WithKeptLevels(r.state.Spec.Spec, specfile.OmittingDurability(r.specText))
		next = specdiff.InUse(next, r.state, specfile.NamingSentinels(r.specText))
		for _, line := range revisions.Reverted(r.history, seenSpec, next) {
			lines = append(lines, setup.SpecFile+": "+line)
		}
	}
	if len(lines) == 0 || r.request.Revert {
		return nil
	}
	return &admin.Error{Code: admin.ExitFailed,
		Err: fmt.Errorf("%s is out of date, and would undo changes that it has not seen:\n  %s", r.Dir, strings.Join(lines, "\n  ")),
		Next: "update your copy from version control or with redfleet pull " + escape.Shell(r.Dir) +
			", or undo those changes with --revert-changes"}
}

// recheckRevisions repeats the check if Consul could not be read at the start.
func (r *run) recheckRevisions(ctx context.Context) error {
	if r.state.Spec != nil {
		return nil
	}
	if err := r.readFleet(ctx); err != nil {
		return err
	}
	if err := r.completeSpec(); err != nil {
		return err
	}
	return r.checkRevisions()
}

// writeRecord stores hosts.toml on the coordinators' hosts.
func (r *run) writeRecord(ctx context.Context) error {
	text, err := textfile.Read(r.path(setup.HostsFile))
	if err != nil {
		return err
	}
	r.record = newestRecord(r.all).next(string(text), r.values(), cmp.Or(r.caller.SudoUser, r.caller.Name)+"@"+r.caller.From, time.Now())
	r.record.Spec = string(r.specText)
	content, _ := json.Marshal(r.record) // cannot fail
	outdated := func(h *host) bool {
		return h.Has(specfile.RoleCoordinator) && h.facts.text(recordFile) != string(content)
	}
	err = each(r.where(outdated), func(h *host) error {
		_, err := h.run(ctx, files{recordFile: {content: content}}.archive(), "refresh")
		return err
	})
	if err != nil {
		return err
	}
	_, seenSpec := r.seenRevisions()
	return r.writeRevisions(r.record.Revision, seenSpec) // if the run fails later, this copy may still undo its own change
}
