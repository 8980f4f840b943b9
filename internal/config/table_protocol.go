package config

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
				"The messages of a topic then stay in order through any node, also while subscribers come and go, and when a node is taken over.",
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
				"Regardless of this setting, the broker checks them if the client has another user name, or a token with permissions. " +
				"It also checks them if the session has lost a subscription, or has had a wide filter.",
		},
		{
			Key: "allow_wide_subscriptions", Type: TypeFlag, Default: off, Runtime: true, Connect: true,
			Doc: "Accept a topic filter of which the ACL rules allow only some topics, and deliver only those, as mosquitto does. " +
				"The broker then checks each message before it is sent, and counts the withheld ones as not_authorized.",
		},
		{
			Key: "origin_properties", Form: fixedPatterns, check: checkFixedPatterns, Runtime: true,
			Doc: "On these topics, the broker adds the user properties origin-client-id, origin-username and origin-time to each message. " +
				"It removes properties of those names that the publisher has sent.",
		},
		{
			Key: "max_subscription_suspension", Type: TypeDuration, Unit: Seconds, Words: []string{infinity}, Min: 1000, Max: 365 * 24 * 3600 * 1000,
			Default: "1h", Runtime: true, Connect: true,
			Doc: "How long a connected client keeps a subscription for which it has lost the permission. Meanwhile the messages are queued but not sent. " +
				"After this time the broker disconnects the client, and removes the subscription when the client reconnects.",
		},
		{
			Key: "disconnect_on_unauthorized_publish_v3", Type: TypeFlag, Default: on, Runtime: true, Connect: true,
			Doc: "Close the connection of an MQTT 3.1 client that publishes to a forbidden topic, and of any MQTT 3 client that publishes " +
				"at QoS 1 or 2 to a topic of the broker. With `off`, such a message is acknowledged and dropped. " +
				"Publishing to a forbidden topic always closes an MQTT 3.1.1 connection, and never closes an MQTT 5 connection.",
		},
	}, sizeSettings()...)
}

// sizeSettings returns the limits for retained messages, sessions and frames.
func sizeSettings() []Setting {
	return append([]Setting{
		{
			Key: "max_retained_message_size", Type: TypeBytes, Default: "0", Runtime: true,
			Doc: "The maximum payload size of a retained message. " +
				"With the value 0, a retained message may be up to 32 MB, including its topic and properties. " +
				"The broker refuses a larger message of QoS 1 or 2. At QoS 0, it delivers the message to the current subscribers without retaining it. " +
				"The topic keeps its former retained message in both cases.",
		},
		{
			Key: "max_retained_bytes", Type: TypeBytes, Words: []string{infinity}, Default: "1GB", Runtime: true,
			Doc: "The maximum size of all retained messages together, including large payloads, which are kept on disk. " +
				"Updates of existing topics may use a tenth more. A message that does not fit is treated like one above max_retained_message_size.",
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
			Key: "retry_interval", Type: TypeDuration, Unit: Seconds, Default: "0", Runtime: true, Connect: true,
			Doc: "How long the broker waits before it resends an unacknowledged QoS 1 or 2 packet to an MQTT 3.1 or 3.1.1 client. " +
				"The value 0 disables resending. MQTT 5 does not allow resending on the same connection, and the broker never does so for a " +
				"message of a shared subscription. Some client libraries pass each copy of a QoS 2 message to their program.",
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
