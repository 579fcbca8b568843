// Package modules tests groups with modules through the CLI, with a small module in C and Debian's RediSearch. The tests
// need the build tag long, and `.ci/install modules`.
package modules
