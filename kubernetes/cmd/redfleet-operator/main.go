// Redfleet-operator runs RedisGroup resources. The chart in kubernetes/chart installs it.
package main

import (
	"flag"
	"log/slog"
	"os"
	"runtime/debug"

	"github.com/go-logr/logr"
	"github.com/sirupsen/logrus"
	"k8s.io/klog/v2"
	"sigs.k8s.io/controller-runtime/pkg/client/config"
	"sigs.k8s.io/controller-runtime/pkg/log"
	"sigs.k8s.io/controller-runtime/pkg/manager/signals"

	"github.com/redfleet/redfleet/kubernetes/operator"
)

// gcPercent trades CPU for memory: the heap grows with the number of groups, but an idle one allocates little.
const gcPercent = 30

func main() {
	o := operator.Options{Log: logrus.StandardLogger(), PodIP: os.Getenv("POD_IP")}
	flag.StringVar(&o.Image, "image", "", "redfleet's `image`, for proxies and init containers")
	flag.StringVar(&o.OwnNamespace, "namespace", "", "the `namespace` of the operator's Lease and certificate")
	flag.StringVar(&o.StoreAddress, "store-address", "", "the `host:port` of the Service in front of the operator")
	flag.Func("watch-namespace", "manage only this `namespace`; repeatable", func(name string) error {
		o.Namespaces = append(o.Namespaces, name)
		return nil
	})
	if flag.Parse(); o.Image == "" || o.OwnNamespace == "" || o.StoreAddress == "" {
		flag.Usage()
		os.Exit(64)
	}
	resolver, _ := os.ReadFile("/etc/resolv.conf") // without it, the default domain applies
	o.ClusterDomain = operator.ClusterDomain(string(resolver), o.OwnNamespace)
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gcPercent)
	}
	logger := logr.FromSlogHandler(slog.NewTextHandler(os.Stderr, nil))
	log.SetLogger(logger)
	klog.SetLogger(logger)
	if err := operator.Run(signals.SetupSignalHandler(), config.GetConfigOrDie(), o); err != nil {
		logrus.Fatal(err)
	}
}
