// Package dashboards holds the agents' and proxies' metrics to what reads them: real Prometheus with the
// shipped scrape configurations, the queries of Grafana dashboards, and redis_exporter on the same servers.
//
// The exporter is github.com/oliver006/redis_exporter (MIT licence), in the version of .ci/exportermod.
// Two of the dashboards are those in its module. There is nothing here to import.
package dashboards
