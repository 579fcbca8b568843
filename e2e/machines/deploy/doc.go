// Package deploy tests `redfleet deploy` and `redfleet uninstall` on machines that have only sshd. The commands run on
// a further machine, which stands for the operator's laptop.
package deploy
