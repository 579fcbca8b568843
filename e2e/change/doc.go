// Package change takes one fleet through every kind of change, one after the other and by the verbs that an operator
// types, while an application writes and reads. Its test has the build tag long; `make e2e-change` runs it.
package change
