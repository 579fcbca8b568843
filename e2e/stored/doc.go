// Package stored tests that today's code opens, whole, what each release stored. docs/internals/stored-formats.md lists
// the formats and their readers.
//
// # Fixtures
//
// testdata/VERSION has the files of one release. They are never edited or captured again: if a test fails, fix the reader.
// A field that is given up deliberately goes into the list in whole_test.go, with the reason.
//
//	fleet.toml                 the spec that was applied, in the newest format of the release
//	consul.txt                 every key in Consul
//	consul-before-migrate.txt  the spec as a single record
//	node.txt                   the state and data directories of node n1 after a power failure, and its proxy's routes
//	backups.txt                the backup store, with logs, and a time to restore to
//	plan.txt                   a saved plan that raises maxmemory
//	directory.txt              the directory from `redfleet init`, without the ACL policies
//	keys.txt                   the proxy key, and the passwords that the release showed
//	answers.txt                what the release's own commands printed about these
//	secrets.json               the Kubernetes operator's Secrets with the records and with its certificate
//
// The .txt files are archives, which keep modification times. The large ones are compressed; read them with zless. All keys
// and passwords in them were generated for these tests. No test compares a certificate's lifetime with the clock.
//
// The script capture wrote them with the release's binary and Redis 7.0. It runs three nodes on the binary's built-in
// Consul server, in namespaces of their own, and switches over, migrates the spec, issues a certificate, rotates a password
// and takes backups. The script capture-secrets then ran the release's kubernetes/store against a fake API server,
// with that fleet's records.
//
//	0.1.0  01d2c8b     0.3.0  a07ad70f    0.5.0  95632d2c
//	0.2.0  9ca68cbf    0.4.0  202a2934    0.6.0  750db84f
//
// # Adding a release
//
// Copy the newest fleet.toml to a new directory in testdata, and add the release's new settings. If it stores something
// new, extend capture to produce it. Then run, in this directory:
//
//	./capture VERSION "$(../../.ci/fetch/old-binary COMMIT)" && ./capture-secrets VERSION COMMIT
//
// This needs jq, curl, ip, Redis and user namespaces. The tests find the new directory, and fail on any key or file that
// they do not open.
package stored
