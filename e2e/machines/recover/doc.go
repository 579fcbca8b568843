// Package recover tests the total loss of Consul's data and the restore of an old snapshot, on
// machines under write load.
package recover
