package config

import "strconv"

// DefaultMaxInflight is the default of max_inflight_messages.
const DefaultMaxInflight = 20

func flowControlSettings() []Setting {
	return append([]Setting{
		{
			Key: "max_inflight_messages", Type: TypeInt, Min: 0, Max: 65535, Default: strconv.Itoa(DefaultMaxInflight), Runtime: true, Connect: true,
			Doc: "The maximum number of unacknowledged QoS 1 and 2 messages sent to an MQTT 3 client. " +
				"With the value 0, the only limit is the number of available packet identifiers. " +
				"With the default value, a worker of a group with a larger fixed window gets that window instead. " +
				"A value above the default, or 0, also lets shared groups send many QoS 2 jobs to a worker of any MQTT version that acknowledges in batches.",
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
			Key: "max_online_messages", Type: TypeInt, Min: -1, Max: atLeast, Words: []string{Auto}, Default: Auto, Runtime: true, Connect: true,
			Doc: "The maximum number of queued messages for a connected client, not counting the messages in flight. " +
				"The value -1 means no limit. With the value 0, every message that would have to be queued is dropped. " +
				"On each node, a shared group that is not declared holds as many messages as the queues of all its members together. " +
				"With `auto`, no QoS 1 or 2 message is dropped: its publisher waits when the disk or the memory has no room. The limit for QoS 0 is then 1000.",
		},
		{
			Key: "max_offline_messages", Type: TypeInt, Min: -1, Max: atLeast, Words: []string{Auto}, Default: Auto, Runtime: true,
			Doc: "The maximum number of queued messages for an offline client. The value -1 means no limit. " +
				"With the value 0, no messages are queued for offline clients. For `auto` and for shared groups, see max_online_messages.",
		},
		{
			Key: "online_only_topics", Form: fixedPatterns, check: checkFixedPatterns, Runtime: true,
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
				"A clean session slows its publishers down for a few seconds and is then disconnected, unless you have set this limit; see queue_overflow. " +
				"The broker drops QoS 0 messages that do not fit, and counts them in the metric queue_message_drop_bytes. " +
				"The broker always accepts at least one message for a client, even if that message is larger than the limit.",
		},
		{
			Key: "max_offline_bytes", Type: TypeBytes, Default: "0", Runtime: true,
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
				"whichever is lowest, and follows a limit that changes while the node runs. " +
				"Close to the budget, the node slows down publishers, and its largest queues drop QoS 0 messages and stop growing. " +
				"Finally it disconnects the clean sessions with the largest queues, and refuses new sessions and large messages. " +
				"No packet may exceed a sixteenth of the budget.",
		},
		{
			Key: "max_bans", Type: TypeInt, Min: 0, Max: atLeast, Default: "10000", Runtime: true,
			Doc: "The maximum total number of banned client ids, users and addresses. Every node keeps all bans in memory.",
		},
	}, jobSettings()...)
}

// jobSettings limit the jobs, dead letters and delayed messages that a node keeps, and its records about them.
func jobSettings() []Setting {
	return append([]Setting{
		{
			Key: "max_declared_groups", Type: TypeInt, Min: 0, Max: atLeast, Default: "100000", Runtime: true,
			Doc: "The maximum number of shared groups that operators can declare. Every node keeps all declarations in memory.",
		},
		{
			Key: "max_dead_letters", Type: TypeInt, Min: 0, Max: atLeast, Default: "10000", Runtime: true,
			Doc: "The maximum number of dead letters that a node keeps for each shared group. At this limit, a group that refuses publishers " +
				"when it is full sends no more jobs to the members on that node. Any other group deletes its oldest dead letters. " +
				"With 0, no group keeps dead letters. The default does not apply to groups that are not declared.",
		},
		{
			Key: "undeclared_dead_letter_expiry", Type: TypeDuration, Unit: Seconds, Words: []string{"never"}, Default: "7d", Runtime: true,
			Form: lifetimeForm, check: checkLifetime,
			Doc: "How long the dead letters of a shared group that is not declared are kept while the group has no members. " +
				"The time of each letter begins when it is made. All of them stay for ten minutes after the last member has left.",
		},
		{
			Key: "max_dead_letter_bytes", Type: TypeBytes, Default: "1GB", Runtime: true,
			Doc: "The maximum size of the dead letters that a node keeps for each shared group. It has the same effect as `max_dead_letters`. " +
				"0 means no limit.",
		},
		{
			Key: "max_job_error_size", Type: TypeInt, Min: 0, Max: 4096, Default: "1024", Runtime: true,
			Doc: "The maximum size in bytes of the error that an MQTT worker sends as the payload of `$job/retry/ID` or `$job/dead/ID`. " +
				"The broker cuts a longer text. With 0, it keeps none.",
		},
		{
			Key: "shared_subscription_look_ahead", Type: TypeInt, Min: 1, Max: atLeast, Default: "1000000", Runtime: true,
			Doc: "With the policy `by_topic`, the maximum number of jobs of a group that a node passes over to find work for an idle member. " +
				"Each takes about 30 bytes of memory, and each of their topics about 360. All groups share a sixteenth of memory_budget for that.",
		},
		{
			Key: "shared_subscription_overflow", Type: TypeEnum, Words: []string{"drop", "refuse"}, Default: "drop", Runtime: true,
			Doc: "What the broker does with a QoS 1 or 2 message for a full shared group that is not declared. With `refuse`, the publisher " +
				"waits for up to `overflow_wait` and is then refused. On each node, such a group holds as much as the limits that you have set " +
				"allow the queues of all its members. With `drop`, a group that has had only clean members also drops its oldest jobs when the disk is nearly full.",
		},
		{
			Key: "queue_overflow", Type: TypeEnum, Words: []string{"drop", "refuse"}, Default: "drop", Runtime: true,
			Doc: "What the broker does with a QoS 1 or 2 message for a client whose queue has reached a limit that you have set. " +
				"With `refuse`, the publisher waits for up to `overflow_wait` and is then refused, " +
				"so one slow or offline client stops its topics for all subscribers. A client with a clean session is disconnected instead. " +
				"Messages that other nodes have already accepted are kept, and can exceed the limit of the queue.",
		},
		{
			Key: "overflow_wait", Type: TypeDuration, Unit: Seconds, Default: "5s", Runtime: true,
			Doc: "How long a PUBLISH waits for room in a full group or queue that refuses messages. After this time, an MQTT 5 client gets the " +
				"reason code 0x97, and an MQTT 3 client goes on waiting.",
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
			Doc: "The number of connections and disconnections that this node keeps for `mqadmin events`. " +
				"It keeps as many refusals and other problems of clients, as many repeats of those, " +
				"and as many events about nodes, listeners and bans.",
		},
		{
			Key: "losses.topic_levels", Type: TypeInt, Min: 1, Max: 100, Default: "2",
			Doc: "The number of topic levels by which `mqadmin losses show --by topic` groups lost messages. " +
				"For example, with the value 2, the topics plant/7/temperature and plant/7/pressure are both counted under plant/7/#.",
		},
	}, protocolSettings()...)
}
