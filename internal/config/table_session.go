package config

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
