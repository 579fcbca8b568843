// Package site loses a site, promotes the other and comes home again, by the verbs that an operator types, on two fleets of
// real servers with a Consul each. Its tests have the build tag long; `make e2e-site` runs them.
package site
