// Package units tests the unit files and the D-Bus supervisor end to end, on hosts that run systemd
// as PID 1.
package units
