// Package ansible runs the example of packaging/ansible/README.md on fresh machines.
package ansible
