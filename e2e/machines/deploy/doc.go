// Package deploy tests `redfleet deploy` and `redfleet uninstall` on machines that have only sshd. The commands run on
// a further machine, which stands for the operator's laptop.
//
// "make test-defaults" deploys three hosts with the README's two commands, but no virtual address, and edits no file.
// A go-redis client with default options writes through each proxy while the master crashes, its node loses power, all
// nodes lose power, its node is partitioned, and it is stopped with SIGSTOP. The test then adds a fast group, and
// partitions its master for a minute together with a direct client. It prints:
//
//	defaults events=6 lost=0 direct_lost_s=… hung_s=… plaintext=0
//
// lost counts the writes that a proxy acknowledged and the default group no longer has. It must be 0.
//
// direct_lost_s is the time from the first to the last acknowledged write that the direct client lost. It must be at
// most 3.
//
// hung_s is the longest time without an acknowledged write around the SIGSTOP. The goal is 8, but the test fails only
// above 20, because the host may be busy.
//
// plaintext counts the secrets in a capture of the network's traffic while the clients connect and write, the group
// fails over, and the operator signs in to the web UI. It searches for the passwords, the tokens, the fleet key and
// Consul's keys, a key name and its value. It must be 0. A second test deploys with --tls=false, and must find them.
//
// The second scenario runs init with a virtual address and an SFTP store, enables the examples of a queue, a session
// store, a cache and a webhook in the directory, and runs deploy. A go-redis client with default options then writes to
// each group at the address that deploy printed, while each host is shut down and booted in turn. It prints:
//
//	directory commands=2 groups=3 lost=0
//
// commands counts the redfleet commands up to the running fleet, and lost the acknowledged writes that are missing. The
// test also checks the backups, the webhook, a manual edit, a restored group and pull.
package deploy
