// Package users tests through the CLI that a group's users stay identical on all instances across
// failures and changes. The tests have the build tag long; `make e2e-users` runs them on each
// engine.
package users
