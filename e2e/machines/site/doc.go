// Package site tests a standby site on lab hosts, where units start at boot and the fence assigns
// roles. Package site has the other site tests.
package site
