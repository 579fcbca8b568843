// Package dashboards tests agent and proxy metrics against real Prometheus with the shipped scrape
// configurations, Grafana dashboard queries, and redis_exporter on the same servers.
//
// The exporter is github.com/oliver006/redis_exporter (MIT licence), at the version in
// .ci/modules/exporter. Two of the dashboards come from its module. This package exports nothing.
package dashboards
