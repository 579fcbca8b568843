// Package keys tests fleets whose machines have keys of their own, and the places in which the fleet's key can lie.
package keys
