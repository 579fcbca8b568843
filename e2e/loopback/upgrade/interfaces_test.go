//go:build long

package upgrade

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// removed returns the elements of was that are not in is, one per line.
func removed(was, is []string) string {
	was = slices.Compact(slices.Sorted(slices.Values(was)))
	return strings.Join(slices.DeleteFunc(was, func(s string) bool { return slices.Contains(is, s) }), "\n")
}

// captures returns the first group of each match.
func captures(pattern *regexp.Regexp, text string) (out []string) {
	for _, match := range pattern.FindAllStringSubmatch(text, -1) {
		out = append(out, match[1])
	}
	return out
}

func (s *site) get(node int, portAndPath string) []byte {
	s.t.Helper()
	client := http.Client{Timeout: replyTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Get("http://" + s.host(node) + portAndPath)
	errtest.Must(s.t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		s.t.Fatalf("GET %s: %s, %v\n%s", resp.Request.URL, resp.Status, err, body)
	}
	return body
}

var metricType = regexp.MustCompile(`(?m)^# TYPE (.+)$`)

// metricNames returns the name and type of each metric that any daemon exports.
func (s *site) metricNames() (names []string) {
	s.t.Helper()
	for kind, port := range map[string]string{"agent": ":6480", "proxy": ":6481", "coordinator": ":6483"} {
		for i := 1; i <= nodes; i++ {
			if s.daemons[fmt.Sprintf("%s n%d", kind, i)] == nil {
				continue
			}
			found := captures(metricType, string(s.get(i, port+"/metrics")))
			if len(found) == 0 {
				s.t.Fatalf("%s n%d exports no metrics", kind, i)
			}
			names = append(names, found...)
		}
	}
	return names
}

// openAPI is a coordinator's OpenAPI document.
type openAPI struct {
	Paths      map[string]map[string]any
	Components struct{ Schemas map[string]any }
}

func (s *site) openAPI() (api openAPI) {
	s.t.Helper()
	errtest.Must(s.t, json.Unmarshal(s.get(1, ":6482/v1/openapi.json"), &api))
	if len(api.Paths) == 0 {
		s.t.Fatal("the OpenAPI document has no routes")
	}
	return api
}

// contract lists the routes with their parameters, fields and types. It omits prose, and the names
// of schemas, which are those of Go types.
func (api openAPI) contract() (out []string) {
	var walk func(at string, value any)
	walk = func(at string, value any) {
		switch v := value.(type) {
		case map[string]any:
			if name, isParameter := v["name"].(string); isParameter {
				at += "." + name
			}
			for key, inner := range v {
				if text, isText := inner.(string); key == "$ref" {
					walk(at, api.Components.Schemas[path.Base(text)])
				} else if !isText || key != "description" && key != "summary" {
					walk(at+"."+key, inner)
				}
			}
		case []any:
			for _, element := range v {
				walk(at, element)
			}
		default:
			if strings.Contains(at, ".requestBody.") && strings.HasSuffix(at, ".required") {
				return // a parameter may become optional
			}
			out = append(out, fmt.Sprint(at, " = ", v))
		}
	}
	for route, methods := range api.Paths {
		walk(route, methods)
	}
	return out
}

// sameResults compares the exit codes and JSON fields of both versions, for each read-only command
// of the API and for other invocations that change nothing.
func (f *releasedFleet) sameResults(api openAPI, backups map[string]string) {
	f.t.Helper()
	for _, unconfirmed := range []string{"restart sessions", "failover carts --all", "group remove carts"} {
		if change := f.differs(strings.Fields(unconfirmed)...); change != "" {
			f.t.Error(change)
		}
	}
	commands := []string{
		"version", "role show", "tls list sessions", "backup list carts", "backup verify sessions",
		"restore carts --dry-run --backup " + backups["carts"], "plan next.toml --detailed-exitcode", "operations --all",
		"fleet migrate shop --back", // not confirmed
	}
	for route, methods := range api.Paths {
		if methods["get"] != nil {
			name := strings.ReplaceAll(strings.TrimPrefix(route, "/v1/"), "/", " ")
			commands = append(commands, name, name+" sessions", name+" unknown")
		}
	}
	for _, line := range commands {
		args := strings.Fields(line + " -o json")
		was, is := f.run(f.released, args...), f.run(f.present, args...)
		if was.Code != is.Code {
			f.t.Errorf("%s: exit code %d, want %d\n%s%s", is.Command, is.Code, was.Code, is.Stderr, was.Stderr)
		} else if lost := removed(resultFields(was), resultFields(is)); lost != "" {
			f.t.Errorf("%s: missing fields:\n%s", is.Command, lost)
		}
	}
}

// resultFields returns the path and type of each value in the command's JSON output, if it has any.
func resultFields(o fleettest.Result) (out []string) {
	var walk func(at string, value any)
	walk = func(at string, value any) {
		out = append(out, fmt.Sprintf("%s %T", at, value))
		switch v := value.(type) {
		case map[string]any:
			for key, inner := range v {
				walk(at+"."+key, inner)
			}
		case []any:
			for _, element := range v {
				walk(at+"[]", element)
			}
		}
	}
	var document any
	if json.Unmarshal([]byte(o.Stdout), &document) == nil {
		walk("", document)
	}
	return out
}
