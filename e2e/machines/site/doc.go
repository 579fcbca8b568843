// Package site tests a standby site on lab hosts, where units start at boot and the fence assigns
// roles. The other site tests are in e2e/loopback/site.
package site
