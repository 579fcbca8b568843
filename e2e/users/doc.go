// Package users holds a group's users to be the same on each instance, whatever happens to it, by the verbs that an
// operator types. Its tests have the build tag long; `make e2e-users` runs them on each engine.
package users
