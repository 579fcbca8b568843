// Package fleet defines the records that redfleet's components exchange, their defaults and
// validation, and the transition table of an instance.
//
// Agents and coordinators communicate only through these records (docs/internals/architecture.md,
// "Records"): Spec → Goal → agent → Report → Assessment → Goal. The package imports only
// the standard library, performs no I/O and keeps no state.
package fleet
