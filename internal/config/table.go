package config

import "math"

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
			Doc: "The name of this node, in the form name@host. Other nodes connect to the cluster port at this host.",
		},
		{
			Key: "data_dir", Aliases: []string{"platform_data_dir", "setup.data_dir"}, Type: TypeDir, Default: "<data>",
			Doc: "The directory for all data that must survive a restart. Without a configuration file, the default is ./data. " +
				"With one, the default is /var/lib/mqadmin. There is one exception, for a configuration file at DIR/etc/vernemq.conf: " +
				"if DIR/data exists and /var/lib/mqadmin has no data, the default is DIR/data/mqadmin. Other settings can refer to this " +
				"directory as <data>.",
		},
		{
			Key: "run_dir", Type: TypeDir, Default: "<run>",
			Doc: "The directory for the pid file and the admin socket. The default is the subdirectory run of data_dir without a configuration file, and " +
				"/run/mqadmin with one. Other settings can refer to this directory as <run>.",
		},
		{
			Key: "log_dir", Aliases: []string{"setup.log_dir"}, Type: TypeDir, Default: "<log>",
			Doc: "The default directory for log files. It is the subdirectory log of data_dir without a configuration file, and /var/log/mqadmin with " +
				"one. Other settings can refer to this directory as <log>.",
		},
		{
			Key: "accept_eula",
			Doc: "Accepts the license agreement of VerneMQ's packages. This broker has no such agreement and allows any value, so that existing files " +
				"keep working.",
		},
		{
			Key: containerKey, Type: TypeDir,
			Doc: "The directory in which VerneMQ's container image keeps its files. The configuration file of the mqadmin image sets it to /vernemq. " +
				"Like VerneMQ's image, the broker can derive its node name, listeners, files and cluster from the container. It " +
				"does so if something is mounted in this directory, or if a DOCKER_VERNEMQ_ variable is set that does not define a " +
				"user. An empty value disables this behavior.",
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
			Doc: "Accept clients without authenticating them. The authorization plugins still decide which topics they may use. " +
				"The default is on if there is no configuration file and all listeners are on loopback.",
		},
		{
			Key: "allow_multiple_sessions", Type: TypeFlag, Default: off,
			Doc: "Allow several connections to the same node to share a session by using the same client id. " +
				"The clean session flag is then ignored, and every session is kept for persistent_client_expiration. " +
				"A connection to another node still takes over the session and its queue. VerneMQ removed this setting in 2.0.",
		},
		{
			Key: "queue_type", Type: TypeEnum, Words: []string{"fifo", "lifo"}, Default: "fifo", Runtime: true, Connect: true,
			Doc: "The order in which a queue delivers messages. It also determines whether a full queue drops its newest (fifo) or its oldest " +
				"(lifo) message.",
		},
		{
			Key: "queue_deliver_mode", Type: TypeEnum, Words: []string{"fanout", "balance"}, Default: "fanout", Needs: "allow_multiple_sessions",
			Doc: "How messages are distributed among the connections that share a session: fanout sends every message to all of them, and balance sends " +
				"each message to one of them in turn.",
		},
		{
			Key: "retry_interval", Type: TypeDuration, Unit: Seconds, Default: "20", Runtime: true, Connect: true,
			Doc: "How long the broker waits before it resends an unacknowledged QoS 1 or 2 packet to an MQTT 3.1 or 3.1.1 client. 0 disables resending. " +
				"MQTT 5 does not allow resending on the same connection.",
		},
		{
			Key: "max_client_id_size", Type: TypeInt, Min: 1, Max: 65535, Default: "100", Runtime: true, Connect: true,
			Doc: "The maximum length of a client id, in bytes. Clients with a longer id are refused with code 2 (MQTT 3) or 0x85 (MQTT 5).",
		},
		{
			Key: "max_subscriptions_per_client", Type: TypeInt, Min: 0, Max: atLeast, Default: "0", Runtime: true, Connect: true,
			Doc: "The maximum number of subscriptions per client; 0 means no limit. A client can always replace an existing subscription.",
		},
		{
			Key: "persistent_client_expiration", Type: TypePeriod, Words: []string{"never"}, Default: "never", Runtime: true, Connect: true,
			Doc: "Delete a durable session after its client has been offline for this long. MQTT 5 clients set their own session expiry instead. " +
				"If you set or shorten this value, sessions that are already offline are deleted no later than the time of the change plus the new value. " +
				"A longer value applies from a client's next connection.",
		},
		{
			Key: "max_last_will_delay", Type: TypePeriod, Words: []string{"client"}, Default: "client", Runtime: true, Connect: true,
			Doc: "The maximum will delay for MQTT 5 clients. With the value client, the broker uses the delay that the client requests.",
		},
	}, flowControlSettings()...)
}

func flowControlSettings() []Setting {
	return append([]Setting{
		{
			Key: "max_inflight_messages", Type: TypeInt, Min: 0, Max: 65535, Default: "20", Runtime: true, Connect: true,
			Doc: "The maximum number of unacknowledged QoS 1 and 2 messages sent to an MQTT 3 client. " +
				"With 0, only the number of packet identifiers limits it.",
		},
		{
			Key: "max_inflight_bytes", Type: TypeBytes, Default: "0", Runtime: true, Connect: true,
			Doc: "The maximum total size of the unacknowledged QoS 1 and 2 messages sent to a client of any MQTT version. " +
				"Further messages wait, which is counted in queue_window_full_bytes. With 0, only max_online_bytes and the limit on " +
				"the number of messages apply. One message can always be in flight, even if it exceeds this size.",
		},
		{
			Key: "receive_max_client", Type: TypeInt, Min: 1, Max: 65535, Default: "65535", Runtime: true, Connect: true,
			Doc: "The maximum number of unacknowledged QoS 1 and 2 messages sent to an MQTT 5 client, even if the client announces a higher Receive Maximum.",
		},
		{
			Key: "receive_max_broker", Type: TypeInt, Min: 1, Max: 65535, Default: "65535", Runtime: true, Connect: true,
			Doc: "The Receive Maximum that the broker announces to MQTT 5 clients. A client that exceeds it is disconnected with reason code 0x93.",
		},
		{
			Key: "max_incoming_inflight", Type: TypeInt, Min: 1, Max: 65535, Default: "1000",
			Doc: "The maximum number of PUBLISH packets from an MQTT 3 client that the broker has not acknowledged yet. " +
				"At this limit the broker pauses reading from the connection.",
		},
		{
			Key: "max_online_messages", Type: TypeInt, Min: -1, Max: atLeast, Default: "1000", Runtime: true, Connect: true,
			Doc: "The maximum number of queued messages for a connected client, not counting those in flight. -1 means no limit, and 0 drops all of them.",
		},
		{
			Key: "max_offline_messages", Type: TypeInt, Min: -1, Max: atLeast, Default: "1000", Runtime: true, Connect: true,
			Doc: "The maximum number of queued messages for an offline client. -1 means no limit, and 0 queues nothing.",
		},
		{
			Key: "online_only_topics", Form: topicPatterns, check: checkFixedPatterns, Runtime: true,
			Doc: "Messages on these topics are not queued for offline clients, regardless of their QoS; they are counted in queue_message_unhandled. " +
				"Connected clients receive them as usual. Messages that were already queued when a client disconnected stay in its queue.",
		},
		{
			Key: "max_online_bytes", Type: TypeBytes, Default: "64MB", Runtime: true, Connect: true,
			Doc: "The maximum size of the messages that are held in memory for one connected client, in flight or queued; 0 means no limit. " +
				"Above this limit, QoS 1 and 2 messages of a durable session wait on disk, and all other messages are dropped and " +
				"counted in queue_message_drop_bytes. One message is always accepted, even if it exceeds this size.",
		},
		{
			Key: "max_offline_bytes", Type: TypeBytes, Default: "0", Runtime: true, Connect: true,
			Doc: "The approximate maximum size of the messages queued on disk for an offline client. " +
				"Further messages are dropped and counted in queue_message_drop_bytes. With 0, only max_offline_messages applies.",
		},
		{
			Key: "override_max_online_messages", Type: TypeFlag, Default: on, Runtime: true, Connect: true,
			Doc: "When a client reconnects, keep all messages that were queued while it was offline, even if there are more than max_online_messages.",
		},
		{
			Key: "max_remembered_nodes", Type: TypeInt, Min: 1, Max: atLeast, Default: "8",
			Doc: "A session detects duplicate QoS 2 messages by remembering what it has received from each node. " +
				"This setting is the number of nodes that a session tracks; a restarted node counts as a new one. " +
				"The value should be at least the number of nodes in the cluster.",
		},
		{
			Key: "max_remembered_messages", Type: TypeInt, Min: 1, Max: 65535, Default: "256",
			Doc: "The number of QoS 2 messages per node that a session remembers to detect duplicates (see max_remembered_nodes). " +
				"Messages from the last 30 seconds are always remembered, up to 65535 of them.",
		},
		{
			Key: "max_message_rate", Type: TypeInt, Min: 0, Max: atLeast, Default: "0", Runtime: true, Connect: true,
			Doc: "The maximum number of PUBLISH packets per second from one client; 0 means no limit. " +
				"The broker enforces it by pausing reads from the connection.",
		},
		{
			Key: "max_message_rate_per_user", Type: TypeInt, Min: 0, Max: atLeast, Default: "0", Runtime: true, Connect: true,
			Doc: "The maximum number of PUBLISH packets per second from all clients of one user on this node; 0 means no limit. " +
				"The broker enforces it by pausing reads, which is counted in mqtt_publish_throttled_user.",
		},
		{
			Key: "max_connect_rate", Type: TypeInt, Min: 0, Max: atLeast, Default: "600", Runtime: true, Connect: true,
			Doc: "The maximum number of connections per minute from one client id to this node; 0 means no limit. " +
				"Above this rate, each CONNECT is delayed by max_connect_rate_pause and the client is logged. " +
				"Typical causes are two devices with the same client id, and clients that reconnect immediately after a refusal.",
		},
		{
			Key: "max_connect_rate_pause", Type: TypeDuration, Default: "1000", Runtime: true, Connect: true,
			Doc: "How long a CONNECT is delayed when its client exceeds max_connect_rate. The delay also applies to connections that are then refused.",
		},
		{
			Key: "max_bans", Type: TypeInt, Min: 0, Max: atLeast, Default: "10000", Runtime: true,
			Doc: "The maximum number of bans of clients, users and addresses. Every node keeps all bans in memory.",
		},
		{
			Key: "events.kept", Type: TypeInt, Min: 1, Max: 1000000, Default: "1000",
			Doc: "The number of client events that this node keeps for `mqadmin events`. It also keeps the same number of events about nodes, " +
				"listeners and bans.",
		},
		{
			Key: "losses.topic_levels", Type: TypeInt, Min: 1, Max: 100, Default: "2",
			Doc: "The number of topic levels by which `mqadmin losses show --by topic` groups lost messages. " +
				"For example, with 2, plant/7/temperature and plant/7/pressure are both counted under plant/7/#.",
		},
	}, protocolSettings()...)
}

func protocolSettings() []Setting {
	return append([]Setting{
		{
			Key: "max_message_size", Aliases: []string{"message_size_limit"}, Type: TypeBytes, Default: "0", Runtime: true, Connect: true,
			Doc: "The maximum size of a packet from a client (its remaining length), in bytes. 0 means the protocol's limit of 268435455. " +
				"A larger packet closes the connection, in MQTT 5 with reason code 0x95.",
		},
		{
			Key: "max_connect_size", Type: TypeBytes, Default: "512KB", Runtime: true, Connect: true,
			Doc: "The maximum size of a CONNECT packet (its remaining length), in bytes; with 0, max_message_size applies. " +
				"This limit is separate because CONNECT is read before the client is authenticated. " +
				"The default is enough for the longest possible client id, will, user name and password. " +
				"A larger packet closes the connection and is counted in mqtt_invalid_msg_size_error.",
		},
		{
			Key: "upgrade_outgoing_qos", Type: TypeFlag, Default: off, Runtime: true, Connect: true,
			Doc: "Deliver a message with the QoS of the subscription if that is higher than the QoS of the message.",
		},
		{
			Key: "overlapping_subscriptions", Type: TypeEnum, Words: []string{"merge", "separate"}, Default: "merge",
			Doc: "How a message is delivered if it matches several subscriptions of one client. " +
				"merge sends one copy with the highest QoS and all subscription identifiers. separate sends one copy per subscription, as VerneMQ does.",
		},
		{
			Key: "mqtt_connect_timeout", Type: TypeDuration, Default: "5000", Runtime: true, Connect: true,
			Doc: "The time limit for a new connection to send CONNECT and complete authentication. " +
				"It also limits re-authentication on an existing connection.",
		},
		{
			Key: "max_keepalive", Type: TypeInt, Min: 0, Max: 65535, Default: "0", Runtime: true, Connect: true,
			Doc: "The maximum keep-alive interval for MQTT 5 clients, in seconds; 0 means no limit. " +
				"A client that requests a longer interval, or none, is told to use this one. MQTT 3 clients keep their own interval, because the " +
				"protocol cannot override it.",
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
			Doc: "The topic prefix that MQTT 5 clients should use for their response topics. The broker sends it in CONNACK to clients that request it; " +
				"by default it sends none. The levels %c, %u and %m are replaced by the client id, user name and mountpoint, as in the ACL file. " +
				"The ACL should allow these topics.",
		},
		{
			Key: "topic_max_depth", Type: TypeInt, Min: 0, Max: 65535, Default: "10",
			Doc: "The maximum number of levels in a topic; 0 means no limit. A PUBLISH with more levels closes the connection, and a filter with more " +
				"levels is refused in SUBACK.",
		},
		{
			Key: "shared_subscription_policy", Type: TypeEnum,
			Words: []string{"prefer_local", "random", "local_only", "prefer_online_before_local", "by_topic"}, Default: "prefer_local", Runtime: true,
			Doc: "Which subscriber of a shared subscription receives a message. prefer_local chooses one on this node if possible. random chooses any. " +
				"local_only chooses only among those on this node. prefer_online_before_local prefers a connected subscriber to a local one. " +
				"by_topic always chooses the same subscriber for a topic, like hash_topic in EMQX. This keeps each topic's messages in order as long " +
				"as no subscriber joins, leaves or has a full queue.",
		},
		{
			Key: "shared_subscription_timeout_action", Type: TypeEnum, Words: []string{"ignore", "requeue"}, Default: "ignore", Status: NoEffect,
			Reason: "a message that one subscriber does not accept is always passed to another one",
			Doc:    "What happens to a message that a subscriber of a shared subscription does not accept in time.",
		},
		{
			Key: "suppress_lwt_on_session_takeover", Type: TypeFlag, Default: off, Runtime: true, Connect: true,
			Doc: "Do not publish a client's will when a new connection with the same client id takes over its session.",
		},
		{
			Key: "disconnect_on_unauthorized_publish_v3", Type: TypeFlag, Default: off, Runtime: true, Connect: true,
			Doc: "Close the connection of an MQTT 3.1 client that publishes to a forbidden topic, instead of acknowledging and dropping the message. " +
				"MQTT 3.1.1 connections are always closed in this case, and MQTT 5 connections never are.",
		},
		{
			Key: "max_retained_message_size", Type: TypeBytes, Default: "1MB", Runtime: true,
			Doc: "The maximum payload size of a retained message. 0 means the limit of the cluster metadata, which is 32 MB including topic and " +
				"properties. A larger message is counted and not retained. An MQTT 5 client that publishes it at QoS 1 or 2 gets reason code 0x97; " +
				"in all other cases the message is still delivered to subscribers.",
		},
		{
			Key: "max_retained_bytes", Type: TypeBytes, Words: []string{infinity}, Default: "1GB", Runtime: true,
			Doc: "The maximum memory for all retained messages together. Above this limit, messages on new topics are counted and not retained.",
		},
		{
			Key: "max_ws_frame_size", Type: TypeBytes, Words: []string{infinity}, Default: "268435456",
			Doc: "The maximum size of a WebSocket message, including all its frames, in bytes. A larger message closes the connection with status 1009. " +
				"With infinity, only max_message_size applies.",
		},
		{
			Key: "tcp_listen_options", Status: NoEffect, Reason: "sockets always use TCP_NODELAY and TCP keep-alive; see listener.tcp.buffer_sizes",
			Doc: "Erlang's socket options.",
		},
	}, sessionInternals()...)
}

// sessionInternals returns the settings for internals of VerneMQ that this broker does not have.
func sessionInternals() []Setting {
	moved := "the new owner of a session pulls its queue, so the transfer needs no pacing"
	views := "the broker has a single routing index"
	return []Setting{
		{
			Key: "subscriber_retain_mode", Type: TypeEnum, Words: []string{"immediate", "syncwait"}, Default: "immediate", Runtime: true, Status: NoEffect,
			Reason: "a subscriber always receives the retained messages that have been replicated to its node",
			Doc:    "When retained messages are read.",
		},
		{
			Key: "expire_retain_cache", Type: TypeDuration, Unit: Seconds, Default: "0", Status: NoEffect,
			Reason: "expired retained messages are removed within a minute",
			Doc:    "Interval in which expired retained messages are removed.",
		},
		{
			Key: "max_drain_time", Type: TypeDuration, Default: "500", Status: NoEffect, Reason: moved,
			Doc: "How long a migrated queue waits for late messages.",
		},
		{
			Key: "max_msgs_per_drain_step", Type: TypeInt, Min: 1, Max: atLeast, Default: "100", Status: NoEffect, Reason: moved,
			Doc: "How many messages are sent at once when a queue moves.",
		},
		{
			Key: "queue_sup_sup_children", Type: TypeInt, Min: 1, Max: atLeast, Default: "50", Status: NoEffect, Reason: "queues have no supervisors",
			Doc: "Number of queue supervisors.",
		},
		{Key: "fanout.shard_count", Type: TypeInt, Min: 1, Max: atLeast, Default: "1", Status: NoEffect, Reason: views, Doc: "Shards of the fan-out table."},
		{Key: "fanout.async_handoff", Type: TypeFlag, Default: off, Status: NoEffect, Reason: views, Doc: "Deliver shards of a fan-out by workers."},
		{Key: "default_reg_view", Default: "vmq_reg_trie", Status: NoEffect, Reason: views, Doc: "Module of the routing view."},
		{Key: "reg_views", Type: TypeList, Default: "[vmq_reg_trie]", Status: NoEffect, Reason: views, Doc: "Routing views that are started."},
		{
			Key: "coordinate_registrations", Type: TypeFlag, Default: on, Runtime: true, Status: NoEffect,
			Reason: "connections are always registered in the cluster metadata; allow_register_during_netsplit applies when there is no quorum",
			Doc:    "Serialize concurrent connections with the same client id.",
		},
	}
}
