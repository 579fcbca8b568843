package metrics

import (
	"strconv"

	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/metrics"
)

// emitMaster emits the metrics for one master line of a sentinel's INFO.
func emitMaster(out metrics.Samples, m redis.Fields) {
	out = out.With("master_name", m["name"], "master_address", m["address"])
	out.With("master_status", m["status"]).Flag("redis_sentinel_master_status", "1 if the sentinel considers the master up.", m["status"] == "ok")
	gauge(out, "redis_sentinel_master_slaves", "Number of replicas known to the sentinel.", m["slaves"])
	gauge(out, "redis_sentinel_master_sentinels", "Number of known sentinels, including this one.", m["sentinels"])
}

func emitMonitored(out metrics.Samples, w redis.Watched) {
	const prefix = "redis_sentinel_master_"
	m := w.Master
	out = out.With("master_name", w.Name)
	out.With("message", w.Quorum).Flag(prefix+"ckquorum_status", "1 if enough sentinels are available for a failover.", w.QuorumOK)
	out = out.With("master_address", m.Addr.Host+":"+strconv.Itoa(m.Addr.Port)) // IPv6 without brackets, as in INFO
	out.Gauge(prefix+"ok_slaves", "Number of replicas that the sentinel considers up.", up(w.Replicas))
	out.Gauge(prefix+"ok_sentinels", "Number of sentinels considered up, including this one.", 1+up(w.Sentinels))
	out.Gauge(prefix+"config_epoch", "The epoch of the last failover.", float64(m.ConfigEpoch))
	out.Gauge(prefix+"last_ok_ping_reply_seconds", "Time since the master's last valid ping reply.", m.LastAnswer.Seconds())
	out.Gauge(prefix+"setting_ckquorum", "The configured quorum.", float64(m.Quorum))
	out.Gauge(prefix+"setting_down_after_milliseconds", "Sentinel's down-after.", float64(m.DownAfter.Milliseconds()))
	out.Gauge(prefix+"setting_failover_timeout", "Sentinel's failover-timeout, in milliseconds.", float64(m.FailoverTimeout.Milliseconds()))
	out.Gauge(prefix+"setting_parallel_syncs", "Sentinel's parallel-syncs.", float64(m.ParallelSyncs))
}

func up(all []redis.Instance) (n float64) {
	for _, i := range all {
		if !i.Down() {
			n++
		}
	}
	return n
}
