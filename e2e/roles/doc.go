// Package roles tries each role against each verb, by command line, API and page, on a real Consul that denies by
// default and with real servers. Its test has the build tag long; `make e2e-roles` runs it.
package roles
