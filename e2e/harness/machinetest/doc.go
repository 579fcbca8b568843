// Package machinetest runs a fleet on e2e/harness/machine nodes for end-to-end tests. It starts Consul,
// installs the package with dpkg, joins the nodes, applies a spec and provides a client that writes
// continuously.
//
//	func TestMain(m *testing.M) { os.Exit(machinetest.Main(m)) }
//
//	func TestSomething(t *testing.T) {
//		ctx := machinetest.Context(t, 4*time.Minute)
//		f := machinetest.New(ctx, t, machinetest.Options{})
//		f.BringUp(ctx, t)
//		w := f.StartWriter(ctx, t)
//		…
//		w.Stop().NoError(t)
//	}
//
// BringUp combines Install, Join, Apply and WaitServing, which a test may also call separately or
// for some nodes only. A failure stops the test and logs the nodes' journals.
//
// Tests that use this package need root and the e2e build tag. Main checks that they leave nothing
// on the host.
package machinetest
