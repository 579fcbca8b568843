package redisconf

import "github.com/redfleet/redfleet/internal/fleet"


// Split splits a line into arguments as the engine does. Spec values share this syntax; see
// fleet.Words.
func Split(line string) ([]string, error) { return fleet.Words(line) }
