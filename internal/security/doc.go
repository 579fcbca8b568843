// Package security is the area for passwords, keys and certificates. Its packages may import internal/sys and
// internal/fleet.
package security
