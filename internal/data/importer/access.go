package importer

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/shards"
)

// accessChecker finds out which of the commands that an import needs a server of the source refuses.
type accessChecker struct {
	servers shards.Servers
	addr    fleet.Addr
}

// probe is a harmless use of a command that the import needs.
type probe struct {
	// rule is the ACL rule that permits it.
	rule    string
	command []any
	// aclOnly ignores errors other than NOPERM.
	aclOnly bool
	// live marks a command that is not needed with --writers-stopped.
	live    bool
	refusal error
}

func newProbe(rule string, command ...any) probe { return probe{rule: rule, command: command} }

// name returns the command with its subcommand, as in CLIENT PAUSE.
func (p probe) name() string {
	if strings.Contains(p.rule, "|") {
		return fmt.Sprint(p.command[0], " ", p.command[1])
	}
	return fmt.Sprint(p.command[0])
}

// checkImport returns one error that names everything the import lacks. trackErr is why tracking failed, or nil.
func (a accessChecker) checkImport(ctx context.Context, how *CutOver, trackErr error) error {
	server := a.servers.Network.Source(a.addr, a.servers.Password) // a connection of its own, because of SELECT
	defer server.Close()
	// No key pattern but * matches this name.
	key := "\x01" + rand.Text() + "\x01"
	probes, err := readProbes(ctx, server, key)
	if err != nil {
		return err
	}
	var failed []probe
	switch stopped := how != nil && how.WritersStopped; {
	case stopped && trackErr != nil:
		probes = append(compareProbes(key), probes...)
	case trackErr != nil:
		failed = []probe{newProbe("+client|tracking", "CLIENT", "TRACKING")}
		failed[0].live, failed[0].refusal = true, trackErr
	}
	if how != nil && !how.WritersStopped {
		probes = append(cutOverProbes(), probes...)
	}
	refused, err := tryProbes(ctx, server, probes)
	if err != nil {
		return err
	}
	return a.refusal(append(failed, refused...),
		"stop the source's writers, and import with --cut-over --writers-stopped")
}

// checkCutOver returns an error if the server's writes cannot be paused and then refused.
func (a accessChecker) checkCutOver(ctx context.Context) error {
	server := a.servers.Network.Source(a.addr, a.servers.Password)
	defer server.Close()
	refused, err := tryProbes(ctx, server, cutOverProbes())
	if err != nil {
		return err
	}
	return a.refusal(refused, stopWriters)
}

// explain replaces the error of a refused command with the list of everything that the import lacks.
func (a accessChecker) explain(ctx context.Context, how *CutOver, err error) error {
	if !isDenied(err) && !isUnknown(err) {
		return err
	}
	tracker, trackErr := a.servers.Network.Track(ctx, a.addr, a.servers.Password, func(string) {})
	if trackErr == nil {
		tracker.Close()
	}
	return cmp.Or(a.checkImport(ctx, how, trackErr), err)
}

// readProbes returns the commands that read this server's data. SELECT comes last.
func readProbes(ctx context.Context, server redis.Source, key string) ([]probe, error) {
	info, infoErr := server.Info(ctx, "default")
	probes := []probe{
		newProbe("+ping", "PING"), newProbe("+info", "INFO", "server"), newProbe("+scan", "SCAN", 0, "COUNT", 1),
		newProbe("+type", "TYPE", key), newProbe("+dump", "DUMP", key),
	}
	// An expiry is read with PEXPIRETIME, or else with PTTL and TIME.
	expiry := []probe{
		newProbe("+pexpiretime", "PEXPIRETIME", key), newProbe("+pttl", "PTTL", key), newProbe("+time", "TIME"),
	}
	refusals, err := server.Try(ctx, expiry[0].command, expiry[1].command, expiry[2].command)
	switch {
	case err != nil:
		return nil, err
	case isUnknown(refusals[0]):
		probes = append(probes, expiry[1:]...)
	case refusals[1] != nil || refusals[2] != nil:
		probes = append(probes, expiry[0])
	}
	// Without INFO, ask for each permission that could be needed.
	if mode(info) == "cluster" || infoErr != nil {
		probes = append(probes,
			probe{rule: "+cluster|nodes", command: []any{"CLUSTER", "NODES"}, aclOnly: infoErr != nil})
	}
	if info["number_of_libraries"] != "0" {
		probes = append(probes, probe{rule: "+function|list", command: []any{"FUNCTION", "LIST"}, aclOnly: true})
	}
	if infoErr != nil {
		probes = append(probes, probe{rule: "+select", command: []any{"SELECT", 0}, aclOnly: true})
	}
	for field := range info {
		var db int
		if n, _ := fmt.Sscanf(field, "db%d", &db); n == 1 && db > 0 {
			probes = append(probes, newProbe("+select", "SELECT", db))
		}
	}
	return probes, nil
}

// compareProbes returns the commands that read values for a comparison.
func compareProbes(key string) (probes []probe) {
	for _, command := range [][]any{
		{"EXISTS", key}, {"GET", key}, {"LRANGE", key, 0, 0}, {"SMEMBERS", key}, {"HGETALL", key},
		{"ZRANGE", key, 0, 0}, {"XINFO", "STREAM", key},
	} {
		probes = append(probes, probe{rule: "+@read", command: command, aclOnly: command[0] == "XINFO"})
	}
	return probes
}

// cutOverProbes omits CLIENT UNPAUSE, which would end another client's pause. Without it, a pause runs to its end.
func cutOverProbes() []probe {
	return []probe{
		{rule: "+client|pause +client|unpause", command: []any{"CLIENT", "PAUSE", 0, "WRITE"}, live: true},
		{rule: "+config|get", command: []any{"CONFIG", "GET", wantsReplicas}, live: true},
		{rule: "+config|set", command: []any{"CONFIG", "SET", wantsReplicas, "invalid"}, live: true, aclOnly: true},
	}
}

// tryProbes returns the probes that the server refuses.
func tryProbes(ctx context.Context, server redis.Source, probes []probe) (refused []probe, _ error) {
	commands := make([][]any, len(probes))
	for i, p := range probes {
		commands[i] = p.command
	}
	refusals, err := server.Try(ctx, commands...)
	for i, refusal := range refusals {
		if refusal == nil || probes[i].aclOnly && !isDenied(refusal) {
			continue
		}
		switch code, _, _ := strings.Cut(refusal.Error(), " "); code {
		case "MOVED", "ASK", "TRYAGAIN", "CLUSTERDOWN", "LOADING", "BUSY": // permissions are checked before these
		default:
			probes[i].refusal = refusal
			refused = append(refused, probes[i])
		}
	}
	return refused, err
}

// refusal describes refused probes and what to do about them. withoutLive is the alternative to the live ones.
func (a accessChecker) refusal(refused []probe, withoutLive string) error {
	if len(refused) == 0 {
		return nil
	}
	var denied []probe
	var blocked, live []string
	var reply, advice string
	for _, p := range refused {
		if p.live {
			live = append(live, p.name())
		}
		if isDenied(p.refusal) {
			denied = append(denied, p)
			continue
		}
		blocked = append(blocked, p.name())
		reply, _, _ = strings.Cut(cmp.Or(reply, cmp.Or(errors.Unwrap(p.refusal), p.refusal).Error()), ", with args")
		if !p.live {
			advice = "Export an RDB file from the source, and run: redfleet restore GROUP --from FILE"
		}
	}
	if advice == "" && len(live) > 0 {
		advice = fmt.Sprintf("Without %s: %s", strings.Join(live, ", "), withoutLive)
	}
	if len(blocked) > 0 {
		advice = fmt.Sprintf("%s does not allow %s (%s). %s",
			a.addr, strings.Join(slices.Compact(blocked), ", "), reply, advice)
	}
	return errors.New(strings.TrimSpace(a.missingPermissions(denied) + advice))
}

// missingPermissions returns a message with the ACL command that permits the probes.
func (a accessChecker) missingPermissions(denied []probe) string {
	if len(denied) == 0 {
		return ""
	}
	var rules []string
	what := "permissions"
	for _, p := range denied {
		switch {
		case !strings.Contains(p.refusal.Error(), "to access"):
			rules = append(rules, p.rule)
		case p.rule == "+select":
			rules = append(rules, "alldbs")
		default:
			rules, what = append(rules, "~*"), "permissions, including access to all keys,"
		}
	}
	if slices.Contains(rules, "+type") && slices.Contains(rules, "+dump") { // no probe got as far as the key patterns
		rules = append(rules, "~*")
	}
	slices.Sort(rules)
	user := a.servers.Network.User
	if user == "" || a.servers.Password == "" { // there is no login without a password
		user = "default"
	}
	return fmt.Sprintf("user %q lacks %s on %s. Grant them on each server of the source:\n  ACL SETUSER %s %s\n",
		user, what, a.addr, user, strings.Join(slices.Compact(rules), " "))
}

func isDenied(err error) bool { return err != nil && strings.Contains(err.Error(), "NOPERM") }

func isUnknown(err error) bool {
	return err != nil && strings.Contains(strings.ToLower(err.Error()), "unknown command")
}

// describe adds advice to an error of a TLS connection.
func describe(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w%s", err, tlsHint(err.Error()))
}
