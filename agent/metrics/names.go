package metrics

import "strings"

// gaugeOf returns the gauge name, without "redis_", for an INFO or CLUSTER INFO field, or "".
func gaugeOf(field string) string {
	switch field {
	case "uptime_in_seconds", "process_id", "io_threads_active", "hz", "configured_hz",
		"connected_clients", "blocked_clients", "tracking_clients", "pubsub_clients", "watching_clients", "clients_in_timeout_table",
		"total_watched_keys", "total_blocking_keys", "total_blocking_keys_on_nokey",
		"allocator_frag_ratio", "allocator_frag_bytes", "allocator_rss_ratio", "allocator_rss_bytes",
		"mem_fragmentation_ratio", "mem_fragmentation_bytes", "mem_clients_slaves", "mem_clients_normal",
		"number_of_cached_scripts", "number_of_functions", "number_of_libraries",
		"lazyfree_pending_objects", "lazyfreed_objects", "active_defrag_running", "async_loading",
		"rdb_changes_since_last_save", "rdb_bgsave_in_progress", "rdb_last_bgsave_status",
		"aof_enabled", "aof_rewrite_in_progress", "aof_rewrite_scheduled", "aof_pending_rewrite", "aof_buffer_length", "aof_rewrite_buffer_length",
		"aof_pending_bio_fsync", "aof_delayed_fsync", "aof_last_bgrewrite_status", "aof_last_write_status",
		"module_fork_in_progress", "module_fork_last_cow_size", "latest_fork_usec",
		"pubsub_channels", "pubsub_patterns", "pubsubshard_channels", "tracking_total_keys", "tracking_total_items", "tracking_total_prefixes",
		"instantaneous_eventloop_cycles_per_sec", "instantaneous_eventloop_duration_usec",
		"connected_slaves", "master_repl_offset", "second_repl_offset", "repl_backlog_first_byte_offset", "slave_expires_tracked_keys", "slave_priority",
		"sentinel_masters", "sentinel_tilt", "sentinel_running_scripts", "sentinel_scripts_queue_length", "sentinel_simulate_failure_flags":
		return field
	case "client_recent_max_input_buffer", "client_recent_max_output_buffer",
		"allocator_active", "allocator_allocated", "allocator_resident", "allocator_muzzy",
		"mem_cluster_links", "mem_aof_buffer", "mem_replication_backlog", "mem_total_replication_buffers", "mem_overhead_db_hashtable_rehashing",
		"rdb_last_cow_size", "aof_last_cow_size", "aof_current_size", "aof_base_size":
		return field + "_bytes"
	case "used_memory", "used_memory_rss", "used_memory_peak", "used_memory_overhead", "used_memory_startup", "used_memory_dataset",
		"used_memory_lua", "used_memory_scripts", "used_memory_scripts_eval", "used_memory_functions", "used_memory_vm_eval", "used_memory_vm_functions":
		return "memory_used" + strings.TrimPrefix(field, "used_memory") + "_bytes"
	case "active_defrag_hits", "active_defrag_misses", "active_defrag_key_hits", "active_defrag_key_misses":
		return strings.TrimPrefix(field, "active_")
	case "rdb_last_bgsave_time_sec", "rdb_current_bgsave_time_sec", "aof_last_rewrite_time_sec", "aof_current_rewrite_time_sec":
		return strings.TrimSuffix(field, "time_sec") + "duration_sec"
	case "rdb_saves", "migrate_cached_sockets":
		return field + "_total"
	case "cluster_stats_messages_sent", "cluster_stats_messages_received":
		return "cluster" + strings.TrimPrefix(field, "cluster_stats") + "_total"
	}
	if strings.HasPrefix(field, "cluster_") {
		return strings.ReplaceAll(field, "-", "_") // as in cluster_stats_messages_auth-req_sent
	}
	return ""
}

// counterOf is like gaugeOf, but for counters.
func counterOf(field string) string {
	switch field {
	case "total_error_replies", "unexpected_error_replies", "dump_payload_sanitizations",
		"total_reads_processed", "total_writes_processed", "io_threaded_reads_processed", "io_threaded_writes_processed":
		return field
	case "rejected_connections", "expired_keys", "expired_subkeys", "evicted_keys", "evicted_clients", "evicted_scripts",
		"keyspace_hits", "keyspace_misses", "eventloop_cycles", "reply_buffer_shrinks", "reply_buffer_expands",
		"client_query_buffer_limit_disconnections", "client_output_buffer_limit_disconnections",
		"acl_access_denied_auth", "acl_access_denied_cmd", "acl_access_denied_key", "acl_access_denied_channel":
		return field + "_total"
	case "total_connections_received", "total_commands_processed",
		"total_net_input_bytes", "total_net_output_bytes", "total_net_repl_input_bytes", "total_net_repl_output_bytes":
		return strings.TrimPrefix(field, "total_") + "_total"
	case "used_cpu_sys", "used_cpu_sys_children", "used_cpu_sys_main_thread",
		"used_cpu_user", "used_cpu_user_children", "used_cpu_user_main_thread", "used_active_time_main_thread":
		return strings.TrimPrefix(field, "used_") + "_seconds_total"
	case "eventloop_duration_sum", "eventloop_duration_cmd_sum":
		return field + "_usec_total"
	case "expired_time_cap_reached_count":
		return "expired_time_cap_reached_total"
	case "expire_cycle_cpu_milliseconds":
		return "expire_cycle_cpu_time_ms_total"
	case "total_eviction_exceeded_time":
		return "eviction_exceeded_time_ms_total"
	}
	return ""
}

// renamed returns the field and gauge pairs that follow no naming rule.
func renamed() [][2]string {
	return [][2]string{
		{"current_eviction_exceeded_time", "current_eviction_exceeded_time_ms"},
		{"expired_stale_perc", "expired_stale_percentage"},
		{"loading", "loading_dump_file"},
		{"maxclients", "max_clients"},
		{"maxmemory", "memory_max_bytes"},
		{"mem_fragmentation_ratio", "memory_fragmentation_ratio"}, // pre-1.0 alias, used by redis_exporter's mixin
		{"mem_not_counted_for_evict", "mem_not_counted_for_eviction_bytes"},
		{"rdb_last_load_keys_expired", "rdb_last_load_expired_keys"},
		{"rdb_last_load_keys_loaded", "rdb_last_load_loaded_keys"},
		{"rdb_last_save_time", "rdb_last_save_timestamp_seconds"},
		{"repl_backlog_active", "repl_backlog_is_active"},
		{"repl_backlog_histlen", "repl_backlog_history_bytes"},
		{"repl_backlog_size", "replication_backlog_bytes"},
		{"sync_full", "replica_resyncs_full"},
		{"sync_partial_err", "replica_partial_resync_denied"},
		{"sync_partial_ok", "replica_partial_resync_accepted"},
		{"used_memory_vm_total", "memory_used_vm_total"},
	}
}
