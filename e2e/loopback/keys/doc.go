// Package keys tests per-node keys and the stores for the fleet key.
package keys
