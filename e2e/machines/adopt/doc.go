// Package adopt tests the adoption of running groups that were built manually from the
// distribution's packages.
package adopt
