// Package compare tests `redfleet compare` and its repair on real servers.
package compare
