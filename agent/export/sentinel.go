package export

import (
	"strconv"

	"github.com/redfleet/redfleet/internal/metrics"
	"github.com/redfleet/redfleet/internal/redis"
)

// sayMaster emits the metrics for one master line of a sentinel's INFO.
func sayMaster(out metrics.Samples, m redis.Fields) {
	out = out.With("master_name", m["name"], "master_address", m["address"])
	out.With("master_status", m["status"]).Flag("redis_sentinel_master_status", "1 while the sentinel takes the master for up.", m["status"] == "ok")
	gauge(out, "redis_sentinel_master_slaves", "Replicas that the sentinel knows.", m["slaves"])
	gauge(out, "redis_sentinel_master_sentinels", "Sentinels that it knows, with itself.", m["sentinels"])
}

func sayWatched(out metrics.Samples, w redis.Watched) {
	const prefix = "redis_sentinel_master_"
	m := w.Master
	out = out.With("master_name", w.Name)
	out.With("message", w.Quorum).Flag(prefix+"ckquorum_status", "1 while enough sentinels are there for a failover.", w.QuorumOK)
	out = out.With("master_address", m.Addr.Host+":"+strconv.Itoa(m.Addr.Port)) // IPv6 without brackets, as in INFO
	out.Gauge(prefix+"ok_slaves", "Replicas that the sentinel takes for up.", up(w.Replicas))
	out.Gauge(prefix+"ok_sentinels", "Sentinels that it takes for up, with itself.", 1+up(w.Sentinels))
	out.Gauge(prefix+"config_epoch", "The epoch of the last failover.", float64(m.ConfigEpoch))
	out.Gauge(prefix+"last_ok_ping_reply_seconds", "How long ago the master answered.", m.LastAnswer.Seconds())
	out.Gauge(prefix+"setting_ckquorum", "The quorum.", float64(m.Quorum))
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
