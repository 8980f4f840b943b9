package config

// erlangSettings returns VerneMQ's settings for the Erlang runtime. All but one are accepted and ignored.
func erlangSettings() []Setting {
	threads := "the Go runtime manages its own threads"
	vm := "there is no Erlang virtual machine"
	dist := "nodes communicate only through the cluster port, listener.vmq.clustering"
	watch := "the metrics report the health of the process"
	rows := []Setting{
		{
			Key: "erlang.max_ports", Type: TypeInt, Min: 1024, Max: 134217727, Default: "262144",
			Doc: "Raise the process's open file limit to this number, as far as the operating system allows. Each connection uses one file descriptor.",
		},
		{Key: "erlang.async_threads", Type: TypeInt, Min: 0, Max: 1024, Default: "64", Reason: threads, Doc: "The number of Erlang " +
			"threads for asynchronous input and output."},
		{Key: "erlang.async_threads.stack_size", Type: TypeBytes, Reason: threads, Doc: "The stack size of Erlang's asynchronous threads."},
		{Key: "erlang.smp", Type: TypeEnum, Words: []string{"enable", "auto", "disable"}, Reason: vm, Doc: "Multiprocessing."},
		{Key: "erlang.W", Reason: vm, Doc: "Level of warnings."},
		{Key: "erlang.K", Type: TypeFlag, Reason: vm, Doc: "Kernel polling."},
		{Key: "erlang.schedulers.total", Type: TypeInt, Reason: threads, Doc: "Schedulers."},
		{Key: "erlang.schedulers.online", Type: TypeInt, Reason: threads, Doc: "Schedulers that run."},
		{Key: "erlang.schedulers.force_wakeup_interval", Type: TypeDuration, Reason: threads, Doc: "How often Erlang's schedulers are woken."},
		{
			Key: "erlang.schedulers.compaction_of_load", Type: TypeEnum, Words: []string{"true", "false"}, Reason: threads,
			Doc: "Whether Erlang concentrates the load on a few schedulers.",
		},
		{
			Key: "erlang.schedulers.utilization_balancing", Type: TypeEnum, Words: []string{"true", "false"}, Reason: threads,
			Doc: "Whether Erlang balances the load over all schedulers.",
		},
		{Key: "erlang.fullsweep_after", Type: TypeInt, Reason: vm, Doc: "Garbage collection."},
		{Key: "erlang.crash_dump", Type: TypeFile, Reason: "panics are written to log.crash.file", Doc: "The file for Erlang's crash dump."},
		{Key: "erlang.max_ets_tables", Type: TypeInt, Reason: vm, Doc: "Limit of tables."},
		{Key: "erlang.process_limit", Type: TypeInt, Reason: vm, Doc: "Limit of processes."},
		{Key: "erlang.distribution_buffer_size", Type: TypeBytes, Reason: dist + "; see outgoing_clustering_buffer_size", Doc: "Buffer of links."},
		{Key: "erlang.distribution.port_range.minimum", Type: TypeInt, Reason: dist, Doc: "The lowest port for connections between Erlang nodes."},
		{Key: "erlang.distribution.port_range.maximum", Type: TypeInt, Reason: dist, Doc: "The highest port for connections between Erlang nodes."},
		{Key: "erlang.distribution.interface", Reason: dist, Doc: "The address for connections between Erlang nodes."},
		{
			Key: "erlang.distribution.net_ticktime", Type: TypeDuration, Unit: Seconds, Reason: dist + "; see link_ack_timeout",
			Doc: "How long an Erlang node may be silent before it is considered down.",
		},
		{Key: "runtime_health.thresholds.busy_processes", Type: TypeInt, Reason: watch, Doc: "How many busy Erlang processes are logged."},
		{Key: "runtime_health.thresholds.busy_ports", Type: TypeInt, Reason: watch, Doc: "How many busy Erlang ports are logged."},
		{
			Key: "runtime_health.triggers.process.garbage_collection", Type: TypeDuration, Words: []string{off}, Reason: watch,
			Doc: "The threshold for logging long garbage collections.",
		},
		{
			Key: "runtime_health.triggers.process.long_schedule", Type: TypeDuration, Words: []string{off}, Reason: watch,
			Doc: "The threshold for logging long-running Erlang tasks.",
		},
		{Key: "runtime_health.triggers.process.heap_size", Type: TypeBytes, Words: []string{off}, Reason: watch, Doc: "The threshold " +
			"for logging large Erlang heaps."},
		{Key: "runtime_health.triggers.port", Type: TypeFlag, Reason: watch, Doc: "Log busy ports."},
		{Key: "runtime_health.triggers.distribution_port", Type: TypeFlag, Reason: watch, Doc: "Log busy links."},
	}
	for i := range rows {
		if rows[i].Reason != "" {
			rows[i].Status = NoEffect
		}
	}
	return rows
}
