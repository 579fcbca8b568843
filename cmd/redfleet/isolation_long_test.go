//go:build long

package main

import (
	"bufio"
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/consul/consultest"
	"github.com/redfleet/redfleet/internal/dcs/policy"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestGroupTokenReadsNothingOfOtherGroupsLong changes two groups on the same nodes together. The name, user and settings of one
// contain a marker, which must not be in anything that the admin of the other can get from Consul, the CLI or the API.
//
//suite:ci
func TestGroupTokenReadsNothingOfOtherGroupsLong(t *testing.T) {
	t.Parallel()
	const marker = "zqzq"
	acl := consultest.StartACL(t)
	f := fleettest.Guarded(t, &fleettest.Nets{}, acl, "shop", nil)
	f.StartCoordinator(1, nil)
	for i := range 3 {
		f.StartAgent(i+1, nil)
	}
	admin := func(args ...string) outcome {
		return redfleet(t, append(args, "--consul", acl.Addr, "--token-file", acl.RootFile(t), "--fleet", "shop")...)
	}
	specFile := func(spec fleet.Spec) string {
		text, err := specfile.SpecText(spec.WithDefaults())
		errtest.Must(t, err)
		return file(t, "spec.toml", string(text))
	}
	spec := f.Spec(3, nil)
	spec.Groups = append(spec.Groups, fleet.GroupSpec{Name: marker, Engine: spec.Groups[0].Engine, Nodes: spec.Groups[0].Nodes, Port: 7000, Sentinel: fleet.SentinelSpec{Port: 27000}})
	admin("apply", specFile(spec), "--key", f.KeyFile(), "--wait").want(t, exitGood, "", "")

	spec.Groups[0].Config = fleet.Directives{"timeout": {"321"}}
	spec.Groups[1].Config = fleet.Directives{"timeout": {"654"}}
	spec.Groups[1].Users = []fleet.UserSpec{{Name: marker + "-user", Commands: []string{"+get"}, Keys: []string{"~" + marker + ":*"}}}
	admin("apply", specFile(spec), "--key", f.KeyFile(), "--settings", marker, "--yes", "--wait").want(t, exitGood, "", "")
	admin("restart", marker, "main", "--yes", "--soak", "1h").want(t, exitGood, "", "")
	admin("operations", "pause").want(t, exitGood, "", "")

	tokenFile := acl.TokenFile(t, policy.OfGroup("shop", "main", "shop-main", rbac.Admin).HCL())
	token, err := consul.OwnSecret(tokenFile)
	errtest.Must(t, err)
	client, err := f.Client.As(token)
	errtest.Must(t, err)
	documents := map[string]string{}
	waittest.NoError(t, waittest.Limit, func() error {
		entries, err := client.List(t.Context(), f.Keys.GroupPrefix("main"))
		for _, e := range entries {
			documents[e.Key] = string(e.Value)
		}
		if strings.Contains(documents[f.Keys.History("main")], "paused") {
			return nil
		}
		return errors.Join(errors.New("the pause is not in the group's events"), err)
	})
	names, err := client.OpenKeys(t.Context(), "redfleet/") // Keys fails if Consul hides any name from the token
	if documents["key names"] = strings.Join(names, " "); err != nil || !slices.Contains(names, f.Keys.History("main")) {
		t.Fatal(names, err)
	}

	base, ownSpec := guardedAPI(t, acl), specFile(fleet.Spec{Fleet: spec.Fleet, Groups: spec.Groups[:1]})
	for _, v := range rbac.Commands() {
		args := map[string][]string{"status": {"main"}, "alerts": {"main"}, "top": {"main"}, "slowlog": {"main"}, "clients": {"main"}, "verify": {"main"}, "events": {"main"}, "replay": {"main"}, "operations": {"--all"}, "plan": {ownSpec}}[v.Name]
		if !v.Reads {
			continue
		}
		if v.Name == "url" { // the default URL on loopback does not name the group
			args = []string{"main", "--via", "dns"}
		}
		for _, via := range [][]string{{"--consul", acl.Addr}, {"--api", base}} {
			for _, format := range []string{"json", "table"} {
				words := append(append(append(strings.Fields(v.Name), args...), via...), "-o", format, "--fleet", "shop", "--token-file", tokenFile)
				got := redfleet(t, words...)
				if documents[strings.Join(words, " ")] = got.stdout + got.stderr; v.OfGroup && v.Name != "replay" && v.Name != "slowlog" && v.Name != "clients" && !strings.Contains(got.stdout, "main") && !strings.Contains(got.stdout, "shop") {
					t.Errorf("%v shows nothing: %+v", words, got)
				}
			}
		}
	}
	documents["self"] = callAPI(t, base+"self", token, nil).want(t, http.StatusOK, "main").body
	for path, last := range map[string]string{"stream": `"whole":true`, "events/stream": "paused"} {
		resp := openAPICall(t, base+path, token, nil)
		for lines := bufio.NewReader(resp.Body); !strings.Contains(documents[path], last) && err == nil; {
			var line string
			line, err = lines.ReadString('\n')
			documents[path] += line
		}
		if _ = resp.Body.Close(); err != nil {
			t.Fatal(path, err)
		}
	}

	// Only the group's key prefix has audit events. The streams carry what redfleet events shows.
	const event = "applying new settings to group main"
	for name, own := range map[string]string{f.Keys.History("main"): "main: config.timeout", "stream": event, "events/stream": event} {
		if !strings.Contains(documents[name], own) {
			t.Errorf("%s lacks the group's own change:\n%s", name, documents[name])
		}
	}
	for name, text := range documents {
		if at := strings.Index(text, marker); at >= 0 {
			t.Errorf("%s mentions the other group: …%s…", name, text[max(0, at-200):min(len(text), at+100)])
		}
	}
}
