package upgradecheck

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/admin/remedy"
)

// The table describes the upgrade between these releases.
const (
	FromRelease = "0.8.0"
	ToRelease   = "0.9.0"
)

// listChanges returns the table, in the order of the changelog.
func listChanges() []change {
	return slices.Concat(listNodeDefaults(), listQueueDefaults(), listJobDefaults(), listAccessDefaults(), listBridgeDefaults(), listSinkDefaults(), listSteps())
}

const (
	keepOld      = "To keep the old behaviour, run the following."
	settingsPage = "docs/reference/configuration.md"
)

func listNodeDefaults() []change {
	return []change{
		{
			name: "silent_node", level: Changed, find: findNodesWithoutWitness, manual: "docs/reliability.md#when-a-node-is-silent",
			text: "The QoS 0 and 2 jobs of a silent node wait until it returns, and a node that starts alone after a crash accepts no clients.",
			help: `"mqadmin node release-held" ends both waits. Install the alert JobsWaitForOperator, or add a witness. ` +
				"To release the work after ten minutes as before, and accept that jobs can repeat, run the following.",
		},
		{
			name: "empty_node", level: Possible, manual: remedy.NewDisk,
			find: findNodes(func(n node) bool { return n.readValue("distributed_cookie") != "" }),
			text: "A node that starts without data waits before it accepts clients.",
			help: "This matters only for a new node or a new disk. The wait is cluster.startup_wait. " +
				"With a certificate from broker init and no cluster.seeds, it lasts until you join the node.",
		},
	}
}

func listQueueDefaults() []change {
	return []change{
		{
			name: "queue_limits", level: Changed, find: findDefaults("1000", "max_online_messages", "max_offline_messages"), manual: remedy.BacklogRoom,
			text: "A queue keeps its messages while the disks have room, instead of dropping those beyond 1,000.",
			help: "Near a full disk, an abandoned session can stop its topics, so delete such sessions. " + keepOld,
		},
		{
			name: "reserved_space", level: Changed, find: findUnreservedDisks, manual: remedy.BacklogRoom,
			text: "The largest backlogs leave 5 % of the disk, at most 4 GB, to the short queues.",
			help: "Check that the disks have that much to spare. " + keepOld,
		},
		{
			name: "clean_sessions", level: Changed, find: findDefaults("64MB", "max_online_bytes"), manual: "docs/guides/sizing.md#clean-sessions",
			text: "A clean session with 64 MB of messages makes its publishers wait, and is disconnected if it stalls.",
			help: "An undeclared group has no limit but the disk. To drop messages as before, run the following.",
		},
		{
			name: "retry_interval", level: Changed, find: findDefaults("20", "retry_interval"), manual: settingsPage,
			text: "An unacknowledged message is resent only after a reconnect.",
			help: keepOld,
		},
		{
			name: "retained_size", level: Possible, find: findRetainedLimits,
			text: "A retained message may have 32 MB by default. One above the limit is refused at QoS 1 and 2, and the topic keeps its former value.",
			help: "This matters only if clients send retained messages above max_retained_message_size, whose default was 1 MB.",
		},
	}
}

func listJobDefaults() []change {
	return []change{
		{
			name: "qos0_workers", level: Required, find: findQoS0Workers, manual: remedy.JobDone,
			text: "A declared group whose worker subscribes at QoS 0 stops at max_dead_letters.",
			help: "Each job of QoS 1 or 2 that such a worker gets is a dead letter. " +
				"Subscribe at QoS 1 or 2. To count those jobs as completed instead, run the following.",
		},
		{
			name: "undeclared_groups", level: Changed, find: findUndeclaredGroups, manual: "docs/guides/work-queues.md#undeclared-groups",
			text: "When an undeclared group ends, its jobs become dead letters, and so does a QoS 2 job that was interrupted after PUBREC.",
			help: "They take disk space for seven days. Replay or delete them, or shorten undeclared_dead_letter_expiry after the upgrade.",
		},
		{
			name: "new_groups", level: Possible, find: findGroupsThatDropUnconfirmed, manual: "docs/guides/work-queues.md#room-for-dead-letters",
			text: "A new group stops at max_dead_letters also for the dead letters of interrupted jobs.",
			help: "These groups keep their setting. If a script declares them again, add unconfirmed-overflow=drop_old to it.",
		},
	}
}

func listAccessDefaults() []change {
	return []change{
		{
			name: "stored_user_rules", level: Possible, find: findUsersOfOpenNodes, manual: "docs/guides/users.md#add-a-user",
			text: "A stored user may use only the topics of its rules.",
			help: "These users may use all topics now. That ends on a node without a configuration file, in the image, and where the package replaces an unedited " +
				"broker.conf. Give each user rules for all its topics before you upgrade.",
		},
		{
			name: "stored_user_passwords", level: Possible, find: findUsersOfAnonymousNodes, manual: "docs/guides/users.md#add-a-user",
			text: "A stored user needs its password also with allow_anonymous = on.",
			help: "The cluster does not know whether the clients with these names send the right password. Check that they do, or delete the users.",
		},
		{
			name: "reserved_sessions", level: Possible, find: findDefaults("off", "reserve_sessions"), manual: "docs/guides/users.md#client-ids",
			text: "A session belongs to its user.",
			help: "This matters only if a client changes its user name and keeps its client ID. It is refused until its session ends. " + keepOld,
		},
		{
			name: "jwt_audience", level: Possible, manual: "docs/guides/users.md#tokens",
			find: findNodes(func(n node) bool { return n.isOn("plugins.vmq_jwt") && n.readValue("vmq_jwt.audience") == "" }),
			text: "A JWT with an audience is refused unless vmq_jwt.audience names it.",
			help: "The cluster does not know your tokens. If they have the claim aud, set vmq_jwt.audience before you upgrade.",
		},
		{
			name: "changed_files", level: Possible, manual: "docs/guides/users.md#applying-changed-permissions",
			find: findNodes(func(n node) bool { return n.isOn("plugins.vmq_passwd") || n.isOn("plugins.vmq_acl") }),
			text: "A change of the password or ACL file reaches connected clients.",
			help: "This matters when you remove a line: its user is disconnected, or its subscriptions are suspended.",
		},
		{
			name: "mqtt3_refusals", level: Possible, find: findDefaults("off", "disconnect_on_unauthorized_publish_v3"), manual: settingsPage,
			text: "An MQTT 3 client is disconnected where its message was acknowledged and dropped.",
			help: "This matters only if an MQTT 3.1 client publishes to a forbidden topic, or any MQTT 3 client to a topic of the broker. " + keepOld,
		},
	}
}

func listBridgeDefaults() []change {
	return []change{
		{
			name: "bridge_qos", level: Changed, find: findBridgeRulesWithoutQoS, manual: "docs/guides/bridges.md#topic-rules",
			text: "A bridge keeps the QoS of each message, instead of using 0, unless its rule names one.",
			help: "To keep QoS 0, add 0 after the direction in these rules. For a remote broker without QoS 2, add 1.",
		},
		{
			name: "bridge_version", level: Changed, find: findBridges(func(n node, key string) bool { return !n.isSet(key + ".mqtt_version") }),
			text: "A bridge tries MQTT 5 first.",
			help: "To keep MQTT 3.1, set mqtt_version = 3 for these bridges in the configuration file.",
		},
		{
			name: "bridge_refusals", level: Possible, find: findBridges(func(node, string) bool { return true }), manual: remedy.Bridge,
			text: "A bridge keeps the messages that the remote broker refuses, and the session of a removed bridge stays.",
			help: "If that happens, doctor reports it. Delete the messages that you do not need.",
		},
	}
}

func listSinkDefaults() []change {
	return []change{
		{
			name: "new_sinks", level: Possible, find: findSinks(prefersLocal), manual: remedy.SinkOrder,
			text: "A new sink has the policy by_topic.",
			help: "These sinks keep their policy. If a script adds them again, give it policy=prefer_local.",
		},
		{
			name: "kafka_timestamps", level: Changed, find: findSinks(isKafka), manual: "docs/guides/sinks.md#kafka",
			text: "A Kafka record has the time of sending, instead of the time of arrival.",
			help: `Let consumers read the header mqtt-received-at, or run "mqadmin sink set" with timestamp=received once the upgrade is finalized.`,
		},
		{
			name: "kafka_repeats", level: Changed, find: findKafkaBatches, manual: "docs/guides/sinks.md#repeats-in-kafka",
			text: "A Kafka sink with by_topic sends several records of a topic at once, so a node's crash can repeat several.",
			help: "To send one record at a time, which is slower, run the following.",
		},
	}
}

func listSteps() []change {
	return []change{
		{
			name: "other_release", level: Required, find: findOtherReleases, manual: remedy.OldRelease,
			text: "A rolling upgrade to " + ToRelease + " works only from " + FromRelease + ".",
			help: "These nodes were not checked. Upgrade an older node to " + FromRelease + " first. For a newer one, use the mqadmin of its next release.",
		},
		{
			name: "not_finalized", level: Required, find: findUnfinalized, manual: remedy.OldRelease,
			text: "The upgrade to " + FromRelease + " is not finalized, and a node of " + ToRelease + " serves no client until it is.",
			help: "Finalize it first. The cluster then cannot go back to an earlier release.",
		},
		{
			name: "refused_values", level: Required, find: findRefusedValues,
			text: "A node does not start with an expiry that has no unit, or with a list of topics that has an entry such as on.",
			help: `Add the unit s to a number, and remove such an entry. ` +
				`Then run "mqadmin config reload" on the node, or restart it if the value is in its environment.`,
		},
		{
			name: "sink_ids", level: Possible, find: findSinks(hasStatement), manual: "docs/guides/sinks.md#transactions",
			text: "A sink with sql= needs the table mqadmin_sink_ids.",
			help: "The cluster does not know whether the sink's database user may create tables. " +
				"If it may not, create the table before you upgrade, or the messages wait.",
		},
	}
}
