package config

import (
	_ "embed"
	"math"
	"strings"
)

// area groups settings for the documentation.
type area struct {
	title    string
	settings []Setting
}

// areas returns all settings. A new setting is one entry in one of these lists.
func areas() []area {
	return []area{
		{"Node and directories", nodeSettings()},
		{"Sessions and messages", sessionSettings()},
		{"Cluster", clusterSettings()},
		{"Storage", storeSettings()},
		{"Listeners", listenerSettings()},
		{"Authentication and authorization", authSettings()},
		{"Users of the cluster", userSettings()},
		{"Administration and HTTP", adminSettings()},
		{"Single sign-on", oidcSettings()},
		{"Metrics", metricSettings()},
		{"Logging", logSettings()},
		{"Plugins", pluginSettings()},
		{"Tokens", jwtSettings()},
		{"Webhooks", webhookSettings()},
		{"Bridges", bridgeSettings()},
		{"Lua scripts and databases", diversitySettings()},
		{"Erlang runtime", erlangSettings()},
	}
}

// atLeast is the Max of an integer setting that has only a lower limit.
const atLeast = math.MaxInt64

// firstReleases has a line "RELEASE KEY" for each released setting. RELEASE is the first one in which the setting had an effect. If it
// never had one, RELEASE is the first that accepted the key. TestSince adds the lines of a new release.
//
//go:embed since.txt
var firstReleases string

// readFirstReleases returns firstReleases by key.
func readFirstReleases() map[string]string {
	releases := map[string]string{}
	for line := range strings.Lines(firstReleases) {
		release, key, _ := strings.Cut(strings.TrimSpace(line), " ")
		releases[key] = release
	}
	return releases
}

func nodeSettings() []Setting {
	return []Setting{
		{
			Key: "nodename", Aliases: []string{"node.name"}, Default: "broker@127.0.0.1", Form: "name@host", check: checkNodeName,
			Doc: "The name of this node, in the form name@host. Other nodes use the host part of the name to reach this node's cluster port.",
		},
		{
			Key: "data_dir", Aliases: []string{"platform_data_dir", "setup.data_dir"}, Type: TypeDir, Default: "<data>",
			Doc: "The directory for all data that must survive a restart. Without a configuration file, the default is ./data. " +
				"With a configuration file, the default is /var/lib/mqadmin (%ProgramData%\\mqadmin\\data on Windows). " +
				"If the configuration file is DIR/etc/vernemq.conf and " +
				"the directory DIR/data exists, the default is DIR/data/mqadmin instead. " +
				"However, if /var/lib/mqadmin already contains data, it remains the default. " +
				"Other settings can refer to this directory as <data>.",
		},
		{
			Key: "run_dir", Type: TypeDir, Default: "<run>",
			Doc: "The directory for the pid file and the admin socket. Without a configuration file, the default is <data>/run. " +
				"With a configuration file, the default is /run/mqadmin (/var/run/mqadmin on macOS, %ProgramData%\\mqadmin\\run on Windows). " +
				"Other settings can refer to this directory as <run>.",
		},
		{
			Key: "log_dir", Aliases: []string{"setup.log_dir"}, Type: TypeDir, Default: "<log>",
			Doc: "The default directory for log files. Without a configuration file, the default is <data>/log. " +
				"With a configuration file, the default is /var/log/mqadmin (%ProgramData%\\mqadmin\\log on Windows). " +
				"Other settings can refer to this directory as <log>.",
		},
		{
			Key: "accept_eula",
			Doc: "In VerneMQ's packages, you use this setting to accept the license agreement. " +
				"This broker has no license agreement to accept. It allows any value, so that existing configuration files keep working.",
		},
		{
			Key: containerKey, Type: TypeDir,
			Doc: "The directory in which VerneMQ's container image keeps its files. " +
				"In the mqadmin container image, this directory is /vernemq. " +
				"In a container, the broker can detect its node name, listeners, files and cluster members automatically, as VerneMQ's image does. " +
				"Mounting a volume or a file in this directory turns on the automatic detection. " +
				"Setting a DOCKER_VERNEMQ_ environment variable also turns on the detection, unless the variable only defines a user. " +
				"An empty value disables the detection.",
		},
		{
			Key: consolePortKey, Type: TypeInt, Min: 0, Max: 65535, Default: "8890",
			Doc: "The port on which the container image serves the web console, on all addresses and with a login. 0 turns this port off. " +
				"The port stays closed on a witness, if it is in use, or if another listener serves the console. " +
				"It also stays closed if container.vernemq_dir is empty, as it is outside the image and in the Helm chart.",
		},
		{
			Key: "shutdown_timeout", Type: TypeDuration, Unit: Seconds, Default: "30s",
			Doc: "How long the broker waits during shutdown for connections to close and for queues to be written to disk. " +
				"Clients get a third of it to finish their messages in flight, also at a drain, a rebalance, a leave and the stop of a listener.",
		},
	}
}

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
