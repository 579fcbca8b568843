// Package kubernetes tests the image, the chart and the operator on real kubelets, with kubectl and helm only. Run it
// with `make test-kubernetes`.
//
// All tests share one cluster and run one after the other, each in its own namespace. Each prints a line such as
//
//	kube case=drain lost=0 errors=0 longest_ms=412 goal_ms=1000 switchovers=1
//
// They assert outcomes. Durations depend on the host, so they are only printed, next to their goals.
package kubernetes
