package config

import (
	"math"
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
			Key: "shutdown_timeout", Type: TypeDuration, Unit: Seconds, Default: "30s",
			Doc: "How long the broker waits during shutdown for connections to close and for queues to be written to disk.",
		},
	}
}

func sessionSettings() []Setting {
	return append([]Setting{
		{
			Key: "allow_anonymous", Type: TypeFlag, Default: off, Runtime: true, Connect: true,
			Doc: "Accept clients without authenticating them. " +
				"The authorization plugins still decide which topics anonymous clients may use. " +
				"The default is on if there is no configuration file and all listeners are on loopback.",
		},
		{
			Key: "allow_multiple_sessions", Type: TypeFlag, Default: off,
			Doc: "Allow several connections with the same client id to share one session, if they connect to the same node. When this " +
				"setting is on, the broker ignores the clean session flag, and keeps every session for the time set in " +
				"persistent_client_expiration. " +
				"If the same client id connects to a different node, that connection still takes over the session and its queue. " +
				"VerneMQ removed this setting in 2.0.",
		},
		{
			Key: "queue_type", Type: TypeEnum, Words: []string{"fifo", "lifo"}, Default: "fifo", Runtime: true, Connect: true,
			Doc: "The order in which a queue delivers messages. " +
				"The order also determines which message a full queue drops. A fifo queue drops the newest message, and a lifo queue drops the oldest.",
		},
		{
			Key: "queue_deliver_mode", Type: TypeEnum, Words: []string{"fanout", "balance"}, Default: "fanout", Needs: "allow_multiple_sessions",
			Doc: "How messages are distributed when several connections share one session. " +
				"With fanout, every connection receives every message. " +
				"With balance, each message goes to only one connection, and the connections take turns.",
		},
		{
			Key: "retry_interval", Type: TypeDuration, Unit: Seconds, Default: "20", Runtime: true, Connect: true,
			Doc: "How long the broker waits before it resends an unacknowledged QoS 1 or 2 packet to an MQTT 3.1 or 3.1.1 client. " +
				"The value 0 disables resending. MQTT 5 does not allow resending on the same connection, and the broker never does so for a " +
				"message of a shared subscription.",
		},
		{
			Key: "max_client_id_size", Type: TypeInt, Min: 1, Max: 65535, Default: "100", Runtime: true, Connect: true,
			Doc: "The maximum length of a client id, in bytes. Clients with a longer id are refused with code 2 (MQTT 3) or 0x85 (MQTT 5).",
		},
		{
			Key: "max_subscriptions_per_client", Type: TypeInt, Min: 0, Max: atLeast, Default: "0", Runtime: true, Connect: true,
			Doc: "The maximum number of subscriptions per client; 0 means no limit. " +
				"A client that has reached the limit can still replace its existing subscriptions.",
		},
		{
			Key: "max_session_expiry", Type: TypeDuration, Unit: Seconds, Words: []string{"never"}, Default: "never", Runtime: true, Connect: true,
			Form: lifetimeForm, check: checkLifetime,
			Doc: "The longest time for which the session of an offline client is kept. It shortens the interval that an MQTT 5 client asks for " +
				"in CONNECT or DISCONNECT, and persistent_client_expiration. CONNACK tells an MQTT 5 client the shorter interval. " +
				"Existing sessions keep their expiry until their clients connect again.",
		},
		{
			Key: "persistent_client_expiration", Type: TypePeriod, Words: []string{"never"}, Default: "never", Runtime: true, Connect: true,
			Doc: "Delete a durable session after its client has been offline for this long. " +
				"This setting does not apply to MQTT 5 clients, which set their own session expiry. " +
				"If you set an expiry time for the first time or shorten it, the change also applies to sessions that are already offline. " +
				"For example, if you change the value to 1h, the broker deletes those sessions within one hour of the change. " +
				"If you increase the expiry time, the change applies to a session only after its client has connected again.",
		},
		{
			Key: "default_message_expiry", Type: TypeDuration, Unit: Seconds, Words: []string{"never"}, Default: "never", Runtime: true,
			Form: lifetimeForm, check: checkLifetime,
			Doc: "Delete a queued message that has not been sent within this time, and count it as a loss. " +
				"The setting applies to messages that are published after the change and have no expiry of their own, " +
				"which includes all messages of MQTT 3 clients.",
		},
		{
			Key: "default_retained_expiry", Type: TypeDuration, Unit: Seconds, Words: []string{"never"}, Default: "never", Runtime: true,
			Form: lifetimeForm, check: checkLifetime,
			Doc: "Delete a retained message after this time. " +
				"The setting applies to messages that are published or imported after the change and have no expiry of their own.",
		},
		{
			Key: "presence_events", Type: TypeFlag, Default: off, Runtime: true,
			Doc: "Publish a JSON message on `$SYS/brokers/NODE/clients/CLIENT/connected` or `.../disconnected` " +
				"when a client connects or disconnects, or when its node fails.",
		},
		{
			Key: "max_last_will_delay", Type: TypePeriod, Words: []string{"client"}, Default: "client", Runtime: true, Connect: true,
			Doc: "The maximum Will Delay Interval for MQTT 5 clients. If the value is `client`, the broker uses the delay that the client requests.",
		},
	}, flowControlSettings()...)
}

func flowControlSettings() []Setting {
	return append([]Setting{
		{
			Key: "max_inflight_messages", Type: TypeInt, Min: 0, Max: 65535, Default: "20", Runtime: true, Connect: true,
			Doc: "The maximum number of unacknowledged QoS 1 and 2 messages sent to an MQTT 3 client. " +
				"With the value 0, the only limit is the number of available packet identifiers.",
		},
		{
			Key: "max_inflight_bytes", Type: TypeBytes, Default: "0", Runtime: true, Connect: true,
			Doc: "The maximum total size of the unacknowledged QoS 1 and 2 messages sent to a client of any MQTT version. " +
				"When the limit is reached, further messages wait in the queue, and the metric queue_window_full_bytes increases. " +
				"The value 0 removes this size limit. The number of in-flight messages is still limited, and max_online_bytes still applies. " +
				"The broker can always send one message at a time, even if that message is larger than the limit.",
		},
		{
			Key: "receive_max_client", Type: TypeInt, Min: 1, Max: 65535, Default: "65535", Runtime: true, Connect: true,
			Doc: "The maximum number of unacknowledged QoS 1 and 2 messages sent to an MQTT 5 client. " +
				"This limit applies even if the client announces a higher Receive Maximum.",
		},
		{
			Key: "receive_max_broker", Type: TypeInt, Min: 1, Max: 65535, Default: "65535", Runtime: true, Connect: true,
			Doc: "The Receive Maximum that the broker announces to MQTT 5 clients. " +
				"A client that exceeds the Receive Maximum is disconnected with reason code 0x93.",
		},
		{
			Key: "max_incoming_inflight", Type: TypeInt, Min: 1, Max: 65535, Default: "1000",
			Doc: "The maximum number of PUBLISH packets that the broker has received from one MQTT 3 client but has not acknowledged yet. " +
				"When a client reaches this limit, the broker pauses reading from the client's connection.",
		},
		{
			Key: "max_online_messages", Type: TypeInt, Min: -1, Max: atLeast, Default: "1000", Runtime: true, Connect: true,
			Doc: "The maximum number of queued messages for a connected client, not counting the messages in flight. " +
				"The value -1 means no limit. With the value 0, every message that would have to be queued is dropped. " +
				"On each node, a shared group that is not declared holds as many messages as the queues of all its members together.",
		},
		{
			Key: "max_offline_messages", Type: TypeInt, Min: -1, Max: atLeast, Default: "1000", Runtime: true, Connect: true,
			Doc: "The maximum number of queued messages for an offline client. The value -1 means no limit. " +
				"With the value 0, no messages are queued for offline clients. For shared groups, see max_online_messages.",
		},
		{
			Key: "online_only_topics", Form: topicPatterns, check: checkFixedPatterns, Runtime: true,
			Doc: "Messages on these topics are not queued for offline clients, regardless of their QoS. " +
				"The metric queue_message_unhandled counts the messages that are not queued. " +
				"Connected clients receive messages on these topics as usual. " +
				"Messages that were already queued when a client disconnected stay in its queue.",
		},
		{
			Key: "max_online_bytes", Type: TypeBytes, Default: "64MB", Runtime: true, Connect: true,
			Doc: "The maximum total size of the messages that the broker holds in memory for one connected client; 0 means no limit. " +
				"The limit covers both queued and in-flight messages. " +
				"When the limit is reached, further QoS 1 and 2 messages of a durable session wait on disk. " +
				"The broker drops any other message that does not fit within the limit, and counts it in the metric queue_message_drop_bytes. " +
				"The broker always accepts at least one message for a client, even if that message is larger than the limit.",
		},
		{
			Key: "max_offline_bytes", Type: TypeBytes, Default: "0", Runtime: true, Connect: true,
			Doc: "The approximate maximum size of the messages queued on disk for an offline client. " +
				"Further messages are dropped and counted in queue_message_drop_bytes. " +
				"The value 0 removes this limit, but max_offline_messages still applies.",
		},
		{
			Key: "override_max_online_messages", Type: TypeFlag, Default: on, Runtime: true, Connect: true,
			Doc: "When a client reconnects, keep all messages that were queued while it was offline, even if there are more than max_online_messages.",
		},
		{
			Key: "max_remembered_nodes", Type: TypeInt, Min: 1, Max: atLeast, Default: "8", Status: NoEffect,
			Reason: "a session recognizes repeated messages from any number of nodes",
			Doc:    "The number of nodes that a session tracks in order to detect duplicate QoS 2 messages.",
		},
		{
			Key: "max_remembered_messages", Type: TypeInt, Min: 1, Max: 65535, Default: "256", Status: NoEffect,
			Reason: "a session recognizes a repeated message regardless of its age",
			Doc:    "How many QoS 2 messages a session remembers in order to detect duplicates.",
		},
	}, overloadSettings()...)
}

func overloadSettings() []Setting {
	return append([]Setting{
		{
			Key: "max_message_rate", Type: TypeInt, Min: 0, Max: atLeast, Default: "0", Runtime: true, Connect: true,
			Doc: "The maximum number of PUBLISH packets per second from one client; 0 means no limit. " +
				"The broker enforces the limit by pausing reads from the client's connection.",
		},
		{
			Key: "max_message_rate_per_user", Type: TypeInt, Min: 0, Max: atLeast, Default: "0", Runtime: true, Connect: true,
			Doc: "The maximum number of PUBLISH packets per second from all clients of one user on this node; 0 means no limit. " +
				"The broker enforces the limit by pausing reads from the user's connections. " +
				"The metric mqtt_publish_throttled_user counts these pauses.",
		},
		{
			Key: "max_connect_rate", Type: TypeInt, Min: 0, Max: atLeast, Default: "600", Runtime: true, Connect: true,
			Doc: "The maximum number of connections per minute from one client id to this node; 0 means no limit. " +
				"If a client connects more often, the broker reports this in the log. " +
				"Each CONNECT packet from that client is then delayed by max_connect_rate_pause. A " +
				"high connection rate usually means that two devices use the same client id, or that a refused client reconnects " +
				"immediately.",
		},
		{
			Key: "max_connect_rate_pause", Type: TypeDuration, Default: "1000", Runtime: true, Connect: true,
			Doc: "How long a CONNECT is delayed when its client exceeds max_connect_rate. " +
				"The delay applies even if the broker then refuses the connection.",
		},
		{
			Key: "max_concurrent_connects", Type: TypeInt, Min: 0, Max: atLeast, Default: "1024", Runtime: true,
			Doc: "The maximum number of connecting clients that a node registers in the cluster at the same time; 0 means no limit. " +
				"Further clients wait, and the one that arrived last is served first.",
		},
		{
			Key: "max_connect_wait", Type: TypeDuration, Default: "10s", Runtime: true,
			Doc: "How long a client may wait because of max_concurrent_connects. " +
				"The broker refuses a client as soon as it finds that the client's turn would come later.",
		},
		{
			Key: "memory_budget", Type: TypeBytes, Words: []string{"auto"}, Default: "auto", Form: "auto, or a size of at least 128MB", check: checkMemoryBudget,
			Doc: "The memory that the node may use. The value `auto` is 80 % of GOMEMLIMIT, the cgroup's limit or the machine's memory, " +
				"whichever is lowest. Close to the budget, the node slows down publishers, drops waiting messages that are not on disk " +
				"from its largest queues, and finally refuses new sessions and large messages. No packet may exceed a sixteenth of the budget.",
		},
		{
			Key: "max_bans", Type: TypeInt, Min: 0, Max: atLeast, Default: "10000", Runtime: true,
			Doc: "The maximum total number of banned client ids, users and addresses. Every node keeps all bans in memory.",
		},
		{
			Key: "max_declared_groups", Type: TypeInt, Min: 0, Max: atLeast, Default: "100000", Runtime: true,
			Doc: "The maximum number of shared groups that operators can declare. Every node keeps all declarations in memory.",
		},
		{
			Key: "max_dead_letters", Type: TypeInt, Min: 0, Max: atLeast, Default: "10000", Runtime: true,
			Doc: "The maximum number of dead letters that a node keeps for each shared group. At this limit, a group that refuses publishers " +
				"when it is full sends no more jobs to the members on that node. Any other group deletes its oldest dead letters. " +
				"With 0, no group keeps dead letters.",
		},
		{
			Key: "max_dead_letter_bytes", Type: TypeBytes, Default: "1GB", Runtime: true,
			Doc: "The maximum size of the dead letters that a node keeps for each shared group. It has the same effect as `max_dead_letters`. " +
				"0 means no limit.",
		},
		{
			Key: "shared_subscription_look_ahead", Type: TypeInt, Min: 1, Max: atLeast, Default: "1000000", Runtime: true,
			Doc: "With the policy `by_topic`, the maximum number of jobs of a group that a node passes over to find work for an idle member. " +
				"Each takes about 30 bytes of memory, and each of their topics about 250.",
		},
		{
			Key: "shared_subscription_overflow", Type: TypeEnum, Words: []string{"drop", "refuse"}, Default: "drop", Runtime: true,
			Doc: "What the broker does with a QoS 1 or 2 message for a full shared group that is not declared. With `refuse`, the publisher " +
				"waits for up to `overflow_wait` and is then refused. On each node, such a group holds as much as the queues of all its members could.",
		},
		{
			Key: "queue_overflow", Type: TypeEnum, Words: []string{"drop", "refuse"}, Default: "drop", Runtime: true,
			Doc: "What the broker does with a QoS 1 or 2 message for a client whose queue is full. With `refuse`, the publisher waits for up to " +
				"`overflow_wait` and is then refused, so one slow or offline client stops its topics for all subscribers. " +
				"Messages that other nodes have already accepted are kept, and can exceed the limit of the queue.",
		},
		{
			Key: "overflow_wait", Type: TypeDuration, Unit: Seconds, Default: "5s", Runtime: true,
			Doc: "How long a PUBLISH waits for room in a full group or queue that refuses messages. After this time, an MQTT 5 client gets the " +
				"reason code 0x97, and an MQTT 3 client is disconnected without an acknowledgement.",
		},
		{
			Key: "delayed_publish", Type: TypeFlag, Default: off, Runtime: true,
			Doc: "Keep a message for `$delayed/N/TOPIC`, and publish it to TOPIC after N seconds or at the Unix time N. " +
				"Messages that are already waiting are still published after you turn this setting off.",
		},
		{
			Key: "max_publish_delay", Type: TypeDuration, Unit: Seconds, Default: "500d", Runtime: true,
			Doc: "The longest time for which a message can be delayed. The broker refuses a message that is due later.",
		},
		{
			Key: "max_delayed_messages", Type: TypeInt, Min: 0, Max: atLeast, Default: "10000000", Runtime: true,
			Doc: "The maximum number of delayed messages that wait on a node; 0 means no limit. At this limit, a publisher waits for up to " +
				"`overflow_wait` and is then refused.",
		},
		{
			Key: "max_delayed_bytes", Type: TypeBytes, Default: "10GB", Runtime: true,
			Doc: "The maximum size of the delayed messages that wait on a node. It has the same effect as `max_delayed_messages`. 0 means no limit.",
		},
		{
			Key: "delayed_catch_up_rate", Type: TypeInt, Min: 1, Max: atLeast, Default: "5000", Runtime: true,
			Doc: "The number of delayed messages per second that a node publishes if they became due during an outage, or had to wait for room.",
		},
		{
			Key: "max_monitored_groups", Type: TypeInt, Min: 0, Max: atLeast, Default: "100", Runtime: true,
			Doc: "The maximum number of shared groups that have their own metrics and console charts on a node. Declared groups take precedence. " +
				"All other groups are summed in the series whose label `group` is empty.",
		},
		{
			Key: "events.kept", Type: TypeInt, Min: 1, Max: 1000000, Default: "1000",
			Doc: "The number of client events that this node keeps for `mqadmin events`. " +
				"Events about nodes, listeners and bans are kept in a separate list of the same size.",
		},
		{
			Key: "losses.topic_levels", Type: TypeInt, Min: 1, Max: 100, Default: "2",
			Doc: "The number of topic levels by which `mqadmin losses show --by topic` groups lost messages. " +
				"For example, with the value 2, the topics plant/7/temperature and plant/7/pressure are both counted under plant/7/#.",
		},
	}, protocolSettings()...)
}

func protocolSettings() []Setting {
	return append([]Setting{
		{
			Key: "max_message_size", Aliases: []string{"message_size_limit"}, Type: TypeBytes, Default: "0", Runtime: true, Connect: true,
			Doc: "The maximum size of a packet from a client, in bytes. " +
				"The size is measured as the Remaining Length of the MQTT packet. " +
				"The value 0 selects the MQTT protocol's limit of 268435455 bytes. " +
				"If a client sends a larger packet, the broker closes the connection, and MQTT 5 clients get reason code 0x95.",
		},
		{
			Key: "max_connect_size", Type: TypeBytes, Default: "512KB", Runtime: true, Connect: true,
			Doc: "The maximum size of a CONNECT packet, in bytes. The size is measured as the Remaining Length of the MQTT packet. " +
				"With the value 0, max_message_size applies instead. " +
				"CONNECT packets have their own limit because the broker reads them before the client is authenticated. " +
				"The default leaves room for a client id, a will message, a user name and a password of the maximum length. If a CONNECT packet is too " +
				"large, the broker closes the connection and increases the metric mqtt_invalid_msg_size_error.",
		},
		{
			Key: "upgrade_outgoing_qos", Type: TypeFlag, Default: off, Runtime: true, Connect: true,
			Doc: "If a subscription has a higher QoS than a message, deliver the message with the QoS of the subscription.",
		},
		{
			Key: "overlapping_subscriptions", Type: TypeEnum, Words: []string{"merge", "separate"}, Default: "merge",
			Doc: "How a message is delivered if it matches several subscriptions of one client. With `merge`, the client receives one copy. " +
				"That copy uses the highest QoS of the matching subscriptions, and carries all their subscription identifiers. " +
				"With `separate`, the client receives one copy per subscription, as in VerneMQ.",
		},
		{
			Key: "mqtt_connect_timeout", Type: TypeDuration, Default: "5000", Runtime: true, Connect: true,
			Doc: "The time limit for a new connection to send CONNECT and complete authentication. " +
				"The same time limit applies to re-authentication on an existing connection.",
		},
		{
			Key: "max_keepalive", Type: TypeInt, Min: 0, Max: 65535, Default: "0", Runtime: true, Connect: true,
			Doc: "The maximum keep-alive interval for MQTT 5 clients, in seconds; 0 means no limit. " +
				"If a client requests a longer interval or disables keep-alive, the broker tells the client to use this maximum. " +
				"The limit does not apply to MQTT 3 clients, because MQTT 3 does not let the broker override a client's keep-alive interval.",
		},
		{
			Key: "min_upload_rate", Type: TypeInt, Min: 0, Max: 1 << 30, Default: "100",
			Doc: "The rate, in bytes per second, at which an incomplete packet keeps its connection alive. A client cannot send PINGREQ within a packet. " +
				"A slower upload can end with a keep-alive timeout. With the value 0, every byte counts, including those of WebSocket pings.",
		},
		{
			Key: "topic_alias_max_client", Type: TypeInt, Min: 0, Max: 65535, Default: "0", Runtime: true, Connect: true,
			Doc: "The maximum number of topic aliases that an MQTT 5 client may use when it publishes.",
		},
		{
			Key: "topic_alias_max_broker", Type: TypeInt, Min: 0, Max: 65535, Default: "0", Runtime: true, Connect: true,
			Doc: "The maximum number of topic aliases that the broker uses when it sends messages to an MQTT 5 client.",
		},
		{
			Key: "response_information", Form: "a topic without wildcards", check: checkTopicName, Runtime: true, Connect: true,
			Doc: "The topic prefix that MQTT 5 clients should use for their response topics. " +
				"The broker sends the prefix in the CONNACK packet to clients that request it. " +
				"By default, the broker sends no prefix. " +
				"As in the ACL file, the placeholders %c, %u and %m are replaced by the client id, user name and mountpoint. " +
				"Make sure that the ACL rules allow clients to use their response topics.",
		},
		{
			Key: "topic_max_depth", Type: TypeInt, Min: 0, Max: 65535, Default: "10",
			Doc: "The maximum number of levels in a topic; 0 means no limit. " +
				"If a client publishes to a topic with too many levels, the broker closes the connection. " +
				"If a client subscribes to a topic filter with too many levels, the broker refuses the subscription.",
		},
		{
			Key: "shared_subscription_policy", Type: TypeEnum,
			Words: []string{"prefer_local", "random", "local_only", "prefer_online_before_local", "by_topic"}, Default: "prefer_local", Runtime: true,
			Doc: "How the broker chooses the subscriber that receives a message of a shared subscription. " +
				"A QoS 1 or 2 message waits in its group until a connected subscriber has room. " +
				"With `random`, all such subscribers take turns. With `prefer_local` and `prefer_online_before_local`, a subscriber on " +
				"another node gets a message only if none is connected to this node, or if the message has had to wait. " +
				"The policy `local_only` chooses only among the subscribers on this node. " +
				"The policy `by_topic` sends all messages of one topic to the same subscriber, like hash_topic in EMQX. " +
				"The messages of a topic that one node accepts then stay in order, also while subscribers come and go, unless a node goes down.",
		},
		{
			Key: "shared_subscription_timeout_action", Type: TypeEnum, Words: []string{"ignore", "requeue"}, Default: "ignore", Status: NoEffect,
			Reason: "if a subscriber does not accept a message, the broker always passes the message to another subscriber",
			Doc:    "What happens to a message that a subscriber of a shared subscription does not accept in time.",
		},
		{
			Key: "suppress_lwt_on_session_takeover", Type: TypeFlag, Default: off, Runtime: true, Connect: true,
			Doc: "Do not publish a client's will when a new connection with the same client id takes over its session.",
		},
		{
			Key: "reauthorize_on_resume", Type: TypeFlag, Default: on, Runtime: true, Connect: true,
			Doc: "Check the subscriptions of a session whenever its client reconnects, and suspend those that are no longer allowed. " +
				"Regardless of this setting, the broker checks them if the client has another user name, or a token with permissions.",
		},
		{
			Key: "max_subscription_suspension", Type: TypeDuration, Unit: Seconds, Words: []string{infinity}, Min: 1000, Max: 365 * 24 * 3600 * 1000,
			Default: "1h", Runtime: true, Connect: true,
			Doc: "How long a connected client keeps a subscription for which it has lost the permission. Meanwhile the messages are queued but not sent. " +
				"After this time the broker disconnects the client, and removes the subscription when the client reconnects.",
		},
		{
			Key: "disconnect_on_unauthorized_publish_v3", Type: TypeFlag, Default: off, Runtime: true, Connect: true,
			Doc: "Close the connection of an MQTT 3.1 client that publishes to a forbidden topic, instead of acknowledging and " +
				"dropping the message. Regardless of this setting, publishing to a forbidden topic always closes an MQTT 3.1.1 " +
				"connection and never closes an MQTT 5 connection.",
		},
	}, sizeSettings()...)
}

// sizeSettings returns the limits for retained messages, sessions and frames.
func sizeSettings() []Setting {
	return append([]Setting{
		{
			Key: "max_retained_message_size", Type: TypeBytes, Default: "1MB", Runtime: true,
			Doc: "The maximum payload size of a retained message. " +
				"With the value 0, a retained message may be up to 32 MB, including its topic and properties. " +
				"A message that exceeds the limit is not retained, and is counted in a metric. " +
				"If an MQTT 5 client publishes an oversized retained message with QoS 1 or 2, the broker refuses the message with reason code 0x97. " +
				"If the oversized message has QoS 0 or comes from an MQTT 3 client, the broker still delivers it to the current subscribers, " +
				"and deletes the topic's retained message.",
		},
		{
			Key: "max_retained_bytes", Type: TypeBytes, Words: []string{infinity}, Default: "1GB", Runtime: true,
			Doc: "The maximum size of all retained messages together, including large payloads, which are kept on disk. " +
				"When the limit is reached, the broker still delivers messages on new topics, but does not retain them, and counts them in a metric. " +
				"Updates of existing topics may use a tenth more. An update that does not fit deletes the topic's retained message.",
		},
		{
			Key: "max_retained_memory", Type: TypeBytes, Words: []string{"auto", infinity}, Default: "auto", Runtime: true,
			Doc: "The maximum memory of all retained messages together. The values `auto` and 0 are an eighth of memory_budget. " +
				"With more, a node may exceed its budget when it starts. The limit has the same effect as max_retained_bytes.",
		},
		{
			Key: "max_session_memory", Type: TypeBytes, Words: []string{"auto", infinity}, Default: "auto", Runtime: true,
			Doc: "The maximum memory of all durable sessions of the cluster, with their subscriptions and without their messages. " +
				"The values `auto` and 0 are a quarter of memory_budget. With more, a node may exceed its budget when it starts. " +
				"When the limit is reached, new durable sessions are refused with reason code 0x97 (MQTT 3: server unavailable). " +
				"Existing sessions can always reconnect, and may use a tenth more for new subscriptions.",
		},
		{
			Key: "max_ws_frame_size", Type: TypeBytes, Words: []string{infinity}, Default: "268435456",
			Doc: "The maximum size of a WebSocket message, including all its frames, in bytes. " +
				"If a client sends a larger message, the broker closes the connection with WebSocket status 1009. " +
				"The value `infinity` removes this limit, but max_message_size still applies.",
		},
		{
			Key: "tcp_listen_options", Status: NoEffect, Reason: "sockets always use TCP_NODELAY and TCP keep-alive; see listener.tcp.buffer_sizes",
			Doc: "Erlang's socket options.",
		},
	}, sessionInternals()...)
}

// sessionInternals returns the settings for internals of VerneMQ that this broker does not have.
func sessionInternals() []Setting {
	moved := "the node that takes over a session fetches the queued messages at its own pace"
	views := "the broker has a single routing index"
	return []Setting{
		{
			Key: "subscriber_retain_mode", Type: TypeEnum, Words: []string{"immediate", "syncwait"}, Default: "immediate", Runtime: true, Status: NoEffect,
			Reason: "a new subscriber always receives all retained messages that its node has stored",
			Doc:    "When VerneMQ reads retained messages.",
		},
		{
			Key: "expire_retain_cache", Type: TypeDuration, Unit: Seconds, Default: "0", Status: NoEffect,
			Reason: "expired retained messages are removed within a minute",
			Doc:    "How often VerneMQ removes expired retained messages.",
		},
		{
			Key: "max_drain_time", Type: TypeDuration, Default: "500", Status: NoEffect, Reason: moved,
			Doc: "How long VerneMQ waits for late messages after it has moved a queue to another node.",
		},
		{
			Key: "max_msgs_per_drain_step", Type: TypeInt, Min: 1, Max: atLeast, Default: "100", Status: NoEffect, Reason: moved,
			Doc: "How many messages VerneMQ sends at once when it moves a queue to another node.",
		},
		{
			Key: "queue_sup_sup_children", Type: TypeInt, Min: 1, Max: atLeast, Default: "50", Status: NoEffect, Reason: "the broker " +
				"does not use Erlang supervisors for its queues",
			Doc: "The number of Erlang supervisors for VerneMQ's queues.",
		},
		{Key: "fanout.shard_count", Type: TypeInt, Min: 1, Max: atLeast, Default: "1", Status: NoEffect, Reason: views, Doc: "The " +
			"number of shards in VerneMQ's fan-out table."},
		{Key: "fanout.async_handoff", Type: TypeFlag, Default: off, Status: NoEffect, Reason: views, Doc: "Whether VerneMQ uses " +
			"worker processes to deliver a message to many subscribers."},
		{Key: "default_reg_view", Default: "vmq_reg_trie", Status: NoEffect, Reason: views, Doc: "The Erlang module that implements " +
			"VerneMQ's routing table."},
		{Key: "reg_views", Type: TypeList, Default: "[vmq_reg_trie]", Status: NoEffect, Reason: views, Doc: "The routing table " +
			"implementations that VerneMQ starts."},
		{
			Key: "coordinate_registrations", Type: TypeFlag, Default: on, Runtime: true, Status: NoEffect,
			Reason: "the broker always records client connections in the cluster metadata. " +
				"If a node cannot reach a majority of the cluster, allow_register_during_netsplit applies",
			Doc: "Whether VerneMQ handles simultaneous connections with the same client id one at a time.",
		},
	}
}
