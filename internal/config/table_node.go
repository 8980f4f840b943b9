package config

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
