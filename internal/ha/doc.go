// Package ha is the area for the rules of high availability: the fence, health, topologies, switchovers, standby
// sites and status. Its packages are pure functions of their arguments. They may import internal/format and the
// layers below it.
package ha
