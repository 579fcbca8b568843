// Package refdocs generates the tables in docs/reference and the JSON schema of the spec. It parses
// the source, so the descriptions do not have to ship in the binary. It contains only golden tests,
// which `make docs` runs with -update.
//
// The generated references, including those from other packages, have these sources:
//   - Commands and flags: help texts in cmd/redfleet/cli, and request tags in admin.
//   - Spec keys, packaging/spec.schema.json and settings: comments on fields with a toml tag. End
//     with "Default: VALUE." or "Required." if either applies. The quoted values after "one of"
//     become the schema's allowed values.
//   - JSON output: fields with a json tag, and their comments, if any. A sentence that starts with
//     field names describes those fields.
//   - Checks: comments on the Check… constants and in agent/preflight/checks.go.
//   - Ports: comments on the port constants in internal/fleet.
//   - Metrics: the calls that emit them, and agent/metrics/names.go.
//   - Alerts: the rules and comments in packaging/prometheus/alerts.yml.
//   - State transitions: fleet.Transitions.
//
// Only the first paragraph of a comment is published, so put notes for developers in a second one.
// Write links relative to the repository root.
//
// In docs/reference/json.md, a marker such as "json internal_ha_fleetstatus_Status" names a directory
// and a struct. Add one for each new document; nested structs without one are expanded in place.
// Published fields must stay compatible, so exclude internal ones in json_test.go.
package refdocs
