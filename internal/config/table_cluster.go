package config

func clusterSettings() []Setting {
	return append([]Setting{
		{
			Key: "distributed_cookie", Secret: true,
			Doc: "The shared secret with which the nodes of a cluster authenticate each other. " +
				"The secret is required unless the cluster port is on loopback. Use at least 16 random characters. " +
				"To apply a new secret without a restart, run mqadmin cookie rotate.",
		},
		{
			Key: "allow_register_during_netsplit", Type: TypeFlag, Default: off, Runtime: true, Connect: true,
			Doc: "Accept new connections while this node cannot reach a majority of the cluster.",
		},
		{
			Key: "allow_publish_during_netsplit", Type: TypeFlag, Default: off, Runtime: true,
			Doc: "Accept published messages while this node cannot reach a majority of the cluster.",
		},
		{
			Key: "allow_subscribe_during_netsplit", Type: TypeFlag, Default: off, Runtime: true,
			Doc: "Accept new subscriptions while this node cannot reach a majority of the cluster.",
		},
		{
			Key: "allow_unsubscribe_during_netsplit", Type: TypeFlag, Default: off, Runtime: true,
			Doc: "Accept requests to unsubscribe while this node cannot reach a majority of the cluster.",
		},
		{
			Key: "cluster.announced_address", Form: "host:port, where the host is a name or an IP address",
			Doc: "The address at which other nodes reach this node's cluster port. Set this address if it differs from the listening " +
				"address, for example behind NAT or in a container with a mapped port. " +
				"If this setting is empty and the cluster port listens on all addresses, the node announces the host part of its node name.",
		},
		{
			Key: "cluster.seeds", Form: "names or addresses, separated by commas, each as host, host:port or name@host", check: checkSeeds,
			Doc: "The nodes that this node contacts to find its cluster when it starts for the first time. " +
				"With this list, you do not need to run `cluster join`. " +
				"List all nodes, including this one, and use the same list on every node. " +
				"If none of the listed nodes is in a cluster yet, they form a new cluster as soon as all of them are running. " +
				"The node accepts no clients until the cluster has formed. " +
				"If a node restarts with an empty disk, it automatically rejoins the cluster as the same member. " +
				"Each entry in the list must resolve to a single node. " +
				"If a host name in the list ends with a question mark, the node skips that host while the name cannot be found in DNS.",
		},
		{
			Key: "cluster.startup_wait", Type: TypeDuration, Default: "3s",
			Doc: "How long a node that starts waits for a majority of its cluster before it opens its listeners. " +
				"If both nodes of a pair can return with new addresses, set it above the time for which DNS caches their names. " +
				"Otherwise each serves clients alone until it finds the other. A node without data that has a distributed_cookie waits for this " +
				"time too, in case it is a member that has lost its disk.",
		},
		{
			Key: "netsplit_grace", Type: TypeDuration, Default: "3s",
			Doc: "How long a node waits for a majority of the cluster to become reachable. " +
				"After this time, the allow_*_during_netsplit settings apply. During this time, client operations wait instead of failing.",
		},
		{
			Key: "netsplit_disconnect_after", Type: TypeDuration, Default: "4s",
			Doc: "How long a node keeps its clients while a network cut prevents it from serving them, and other nodes may be able to. " +
				"This applies to a node without a majority whose allow_*_during_netsplit settings are all off, and to one of two nodes " +
				"that reach the leader but not each other. The node waits at least a second longer than netsplit_grace. 0s means that it keeps its clients.",
		},
		{
			Key: "metadata.leader_timeout", Type: TypeDuration, Min: 200, Max: 60_000, Default: "1500",
			Doc: "How long the nodes wait to hear from the Raft leader before they elect a new leader. " +
				"The leader also steps down if it does not hear from a majority of the nodes for this long. " +
				"Time during which a node's own process is paused does not count toward this timeout. " +
				"Raise this timeout if your machines sometimes freeze for a long time. Use the same value on all nodes.",
		},
		{
			Key: "cluster.role", Type: TypeEnum, Words: []string{"data", "witness"}, Default: "data",
			Doc: "A `data` node serves clients. A `witness` only votes and stores the metadata, so that one of two data nodes can have a majority. " +
				"It opens no MQTT listener, and runs no bridge or sink. While a witness is a member, the allow_*_during_netsplit settings " +
				"have no effect. A node can change its role only while it is not in a cluster with other nodes.",
		},
		{
			Key: "cluster.zone",
			Doc: "The name of the rack, room or availability zone of this node. The second copy of the node's messages is kept on a node " +
				"in a different zone, if there is one. The votes are spread so that no zone has a majority, if that is possible.",
		},
	}, linkSettings()...)
}

// linkSettings returns the limits of the traffic between nodes.
func linkSettings() []Setting {
	return append([]Setting{
		{
			Key: "remote_enqueue_timeout", Type: TypeDuration, Words: []string{infinity}, Default: "5000", Runtime: true,
			Doc: "How long a client waits for its queued messages after it reconnects to a different node. " +
				"The messages have to be fetched from the previous node. After this time the client is connected, and gets them in order as they arrive.",
		},
		{
			Key: "link_ack_timeout", Type: TypeDuration, Default: "2s",
			Doc: "How long a node waits for an acknowledgement from another node. The time in which a large message is still arriving there does not count. " +
				"After this time, the connection between the two nodes is considered down. " +
				"While the connection is down, messages for the other node are stored on disk.",
		},
		{
			Key: "outgoing_clustering_buffer_size", Type: TypeBytes, Default: "67108864",
			Doc: "The size of the memory buffer for each slow or unreachable node. " +
				"When the buffer is full, the broker drops messages whose recipients all have clean sessions. The dropped messages are counted. " +
				"While the node is connected, the buffer takes at least 1 MB of QoS 1 and 2 messages.",
		},
		{
			Key: "incoming_clustering_buffer_size", Type: TypeBytes, Default: "268500992",
			Doc: "The maximum size of one network frame that this node accepts from another node, in bytes. " +
				"The limit must be large enough for the largest MQTT message.",
		},
		{
			Key: "outgoing_clustering_flush_threshold", Type: TypeBytes, Default: "65536", Status: NoEffect,
			Reason: "the broker sends all pending data to another node as soon as the previous write has finished",
			Doc:    "The maximum number of bytes in one write to another node.",
		},
		{
			Key: "outgoing_cluster_handshake_ack_timeout", Type: TypeDuration, Default: "5000",
			Doc: "The time limit for another node to authenticate after it has connected to this node.",
		},
		{
			Key: "cluster_ready_rpc_timeout", Type: TypeDuration, Default: "5000", Runtime: true,
			Doc: "How long a command that queries all nodes waits for their responses.",
		},
		{
			Key: "cluster_spool_full", Type: TypeEnum, Words: []string{"refuse", "drop"}, Default: "refuse", Runtime: true,
			Doc: "What the broker does with new messages when the disk buffer (spool) for an unreachable node is full. " +
				"With `refuse`, the publisher gets no acknowledgement. With `drop`, the message is dropped and counted in a metric. " +
				"The messages for clean sessions never cause a refusal: the oldest ones are dropped, and their clients are disconnected.",
		},
		{
			Key: "cluster_spool_max_bytes", Type: TypeBytes, Words: []string{"auto"}, Default: "auto",
			Doc: "The maximum size of the spool, which is the disk buffer that holds the messages for one unreachable node. " +
				"With the value `auto`, the limit is a quarter of the disk space that was free at startup.",
		},
		{
			Key: "max_joining_time", Type: TypeDuration, Default: "60s",
			Doc: "How long `cluster join` waits while the new node makes no progress in catching up with the cluster.",
		},
	}, metadataSettings()...)
}

func metadataSettings() []Setting {
	return []Setting{
		{
			Key: "metadata.max_pending_commands", Type: TypeInt, Min: 1, Max: atLeast, Default: "65536",
			Doc: "The maximum number of changes that are waiting to be written to the metadata log. " +
				"When the limit is reached, the node refuses further changes and reports that it is not ready.",
		},
		{
			Key: "metadata.max_overlay_commands", Type: TypeInt, Min: 1, Max: atLeast, Default: "1000000",
			Doc: "The maximum number of metadata changes that a node accepts while it cannot reach a majority of the cluster. " +
				"Changes that later ones have overwritten do not count. The node counts at intervals, so it may accept about an eighth more. " +
				"When the limit is reached, the node refuses further changes, except bans and revocations, and reports that it is not ready.",
		},
		{
			Key: "metadata.max_tombstones", Type: TypeInt, Min: 1, Max: atLeast, Default: "1000000",
			Doc: "The maximum number of deleted metadata entries, such as ended sessions, that the cluster remembers while a node is " +
				"unreachable. The cluster remembers deletions to prevent an unreachable node from restoring deleted entries when that node returns. " +
				"When the limit is exceeded, the cluster forgets the oldest deletions. " +
				"After the cluster has forgotten a deletion, the deleted entry can reappear. " +
				"This can happen if the unreachable node changed the entry before the entry was deleted.",
		},
		{
			Key: "metadata.log_store", Type: TypeEnum, Words: []string{"raft-wal", "bbolt"}, Default: "raft-wal", Status: NoEffect,
			Reason: "the metadata log always uses the same storage engine as the message store, and logs in an older format are converted automatically",
			Doc:    "The storage engine of the metadata log.",
		},
		{
			Key: "metadata.max_trailing_bytes", Type: TypeBytes, Default: "32MB",
			Doc: "The maximum size of the old entries that stay in the metadata log after a snapshot. " +
				"The actual limit is this value or half the size of the snapshot, whichever is larger. " +
				"A node that has missed more changes receives the whole snapshot.",
		},
		{
			Key: "metadata.snapshot_min_bytes", Type: TypeBytes, Default: "16MB",
			Doc: "How much the metadata log must grow before a node takes a snapshot. " +
				"The actual threshold is this value or half the size of the last snapshot, whichever is larger. " +
				"The nodes normally take their snapshots one after another. " +
				"If the log has grown by twice the threshold, a node takes its snapshot without waiting for the other nodes.",
		},
		{
			Key: "metadata_plugin", Type: TypeEnum, Words: []string{"vmq_plumtree", "vmq_swc"}, Default: "vmq_swc", Status: NoEffect,
			Reason: "metadata is replicated with Raft",
			Doc:    "Replicated metadata store.",
		},
		{Key: "outgoing_connect_options", Status: NoEffect, Reason: "it contains Erlang socket options", Doc: "The socket options for " +
			"connections to other nodes."},
		{Key: "plumtree.directory", Type: TypeDir, Status: NoEffect, Reason: "metadata is replicated with Raft", Doc: "The directory " +
			"for the metadata of Plumtree, VerneMQ's replication protocol."},
		{
			Key: "plumtree.outstanding_limit", Type: TypeInt, Status: NoEffect, Reason: "metadata is replicated with Raft",
			Doc: "The limit on outstanding broadcasts in Plumtree, VerneMQ's replication protocol.",
		},
		{
			Key: "plumtree.drop_i_have_threshold", Type: TypeInt, Status: NoEffect, Reason: "metadata is replicated with Raft",
			Doc: "The limit on lazy pushes in Plumtree, VerneMQ's replication protocol.",
		},
		swc("directory", TypeDir), swc("dkm_directory", TypeDir), swc("db_backend", TypeString), swc("swc_groups", TypeInt),
		swc("sync_interval", TypeDuration), swc("sync_interval.leeway", TypeDuration), swc("gc_interval", TypeDuration),
		swc("periodic_gc", TypeFlag), swc("sync_timeout", TypeDuration), swc("fast_call_timeout", TypeDuration),
		swc("enable_broadcast", TypeFlag), swc("exchange_batch_size", TypeInt), swc("init_sync_procedure", TypeFlag),
		swc("prevent_nonempty_join", TypeFlag),
	}
}

// swc is a setting of VerneMQ's metadata store.
func swc(option string, t Type) Setting {
	return Setting{
		Key: "vmq_swc." + option, Type: t, Status: NoEffect, Reason: "metadata is replicated with Raft",
		Doc: "A setting of VerneMQ's metadata store.",
	}
}

func storeSettings() []Setting {
	return append([]Setting{
		{
			Key: "message_store.copies", Type: TypeEnum, Words: []string{"auto", "1", "2"}, Default: "auto", Runtime: true,
			Doc: "The number of nodes that store a message for a durable session before it is acknowledged. " +
				"With 2, clients find their queued messages on another node when this node is down or has lost its disk. " +
				"With `auto`, a new cluster keeps two copies, and an upgrade does not change the number of copies. " +
				"A single node always keeps one copy, and so does a node on which message_store.sync is not `always`.",
		},
		{
			Key: "message_store.without_copy", Type: TypeEnum, Words: []string{"continue", "refuse"}, Default: "continue", Runtime: true,
			Doc: "What a node that should keep two copies does while no other node can store the second one. " +
				"With `continue`, the node acknowledges messages that are only on its own disk. " +
				"With `refuse`, the node refuses messages for durable sessions, as it does when its disk is full.",
		},
		{
			Key: "message_store.copy_timeout", Type: TypeDuration, Default: "1s", Runtime: true, Form: "a duration of at least 100ms", check: checkInterval,
			Doc: "How long a node waits for the node that holds the second copy of its messages. After this time, message_store.without_copy applies.",
		},
		{
			Key: "message_store.new_copy_after", Type: TypeDuration, Default: "1m", Runtime: true,
			Doc: "How long the node that holds the second copy may be down before the messages are copied to a different node.",
		},
		{
			Key: "message_store.reassign_after", Type: TypeDuration, Default: "10m", Runtime: true,
			Doc: "How long a node with a second copy may be down before its offline sessions move to other nodes, which puts their " +
				"messages on two disks again. A client that reconnects gets its messages immediately. " +
				"If the node may still be serving clients behind a network cut, its bridges and its QoS 1 jobs wait for this time too. " +
				"Its QoS 2 messages and QoS 0 jobs wait until it returns, or for mqadmin node release-held. If you set this time, even to its default, " +
				"it releases those too, and lets a node serve that has started without the holder of its copy. They can then arrive twice.",
		},
		{
			Key: "message_store.reassign_on_reconnect", Type: TypeFlag, Default: on, Runtime: true,
			Doc: "Whether the QoS 1 jobs of a silent node are taken over as soon as one of its durable workers reconnects to another node. " +
				"With on, they continue within seconds after a power failure, but a network cut can repeat all of them. " +
				"With off, they wait for message_store.reassign_after. The setting has no effect where a majority decides, as with a witness.",
		},
		{
			Key: "message_store.copy_rate", Type: TypeBytes, Default: "50MB", Runtime: true,
			Doc: "The number of bytes per second at which a node sends its whole message store when it makes a new second copy. 0 means no limit.",
		},
		{
			Key: "message_store.max_copy_log", Type: TypeBytes, Default: "1GB", Runtime: true,
			Doc: "The disk space for changes that the second copy does not have yet. If the changes exceed this size, the node sends its " +
				"whole message store again.",
		},
		{
			Key: "disk.timeout", Type: TypeDuration, Default: "4s",
			Doc: "How long one read, write or sync in data_dir or message_store.directory may take. After this time the node is not ready, " +
				"and leaves its clients to the other nodes until the disk responds again. The same applies to a disk that stays completely full " +
				"for this time. 0s means no limit.",
		},
		{
			Key: "disk.scrub_interval", Type: TypeDuration, Default: "24h",
			Doc: "The pause between two background checks of the node's files for damage. The first check begins at most ten minutes " +
				"after the start. 0s turns the checks off.",
		},
		{
			Key: "disk.scrub_rate", Type: TypeBytes, Default: "8MB",
			Doc: "The average number of bytes per second that a background check reads. 0 means no limit.",
		},
		{
			Key: "disk.max_damaged_bytes", Type: TypeBytes, Default: "1GB",
			Doc: "The disk space for damaged files that are kept after a repair, for the messages and for the metadata each. The files of the " +
				"oldest repairs are deleted first. 0 keeps none.",
		},
		{
			Key: "message_store.sync", Type: TypeEnum, Words: []string{"always", "interval", "never"}, Default: "always",
			Doc: "Determines when the broker flushes messages to disk (fsync). With `always`, a message is flushed before it is acknowledged. " +
				"With `interval`, messages are flushed periodically. With `never`, the operating system decides when to flush. " +
				"Only `always` preserves all acknowledged messages when the whole machine fails, as in a power failure.",
		},
		{
			Key: "message_store.sync_interval", Type: TypeDuration, Default: "1s",
			Doc: "How often messages are flushed to disk when message_store.sync is set to `interval`.",
		},
		{
			Key: "message_store.directory", Aliases: []string{"vmq_generic_msg_store.store_dir", "leveldb_message_store.directory"}, Type: TypeDir,
			Default: "<data>/messages",
			Doc:     "The directory in which queued messages are stored.",
		},
		{
			Key: "message_store.max_pending_bytes", Type: TypeBytes, Default: "64MB",
			Doc: "The maximum size of the data that is waiting to be written to disk. When the limit is reached, publishers have to wait.",
		},
		{
			Key: "message_store.min_free_space", Type: TypeBytes, Default: "64MB",
			Doc: "The minimum free space on the disk of the message store. If less space is free, the broker refuses messages that it " +
				"would have to store, and MQTT 5 publishers get reason code 0x97. " +
				"The reserved space lets the broker continue to deliver and delete stored messages. " +
				"With the value 0, the broker writes until the disk is full.",
		},
		reservedSpaceSetting(),
		{
			Key: "leveldb.maximum_memory.percent", Type: TypePercent, Min: 1, Max: 100, Default: "70",
			Doc: "The size of the message store's cache, as a percentage. " +
				"A value of 100 gives the cache one eighth of the machine's memory, or one eighth of the container's memory limit. " +
				"In VerneMQ, a value of 100 gives the cache all of the memory.",
		},
		{
			Key: "leveldb.maximum_memory", Type: TypeBytes,
			Doc: "The size of the message store's cache, in bytes. This setting takes precedence over leveldb.maximum_memory.percent.",
		},
		{
			Key: "message_store_plugin", Default: "vmq_generic_msg_store", Status: NoEffect, Reason: "the message store is built in",
			Doc: "The plugin that implements VerneMQ's message store.",
		},
		{
			Key: "vmq_generic_msg_store.db_backend", Default: "leveldb", Status: NoEffect, Reason: "the message store is built in",
			Doc: "The storage engine of VerneMQ's message store.",
		},
		{
			Key: "vmq_generic_msg_store.nr_of_buckets", Type: TypeInt, Min: 1, Max: atLeast, Default: "12", Status: NoEffect,
			Reason: "the message store always uses a single database",
			Doc:    "The number of databases in VerneMQ's message store.",
		},
	}, leveldbSettings()...)
}

func leveldbSettings() []Setting {
	rows := []struct {
		option string
		t      Type
		words  []string
	}{
		{"data_root", TypeDir, nil},
		{"sync_on_write", TypeFlag, nil},
		{"limited_developer_mem", TypeFlag, nil},
		{"write_buffer_size_min", TypeBytes, nil},
		{"write_buffer_size_max", TypeBytes, nil},
		{"bloomfilter", TypeFlag, nil},
		{"block_cache_threshold", TypeBytes, nil},
		{"block.size", TypeBytes, nil},
		{"block.restart_interval", TypeInt, nil},
		{"block.size_steps", TypeInt, nil},
		{"verify_checksums", TypeFlag, nil},
		{"verify_compaction", TypeFlag, nil},
		{"threads", TypeInt, nil},
		{"fadvise_willneed", TypeFlag, []string{"true", "false"}},
		{"compression", TypeFlag, nil},
		{"compression.algorithm", TypeEnum, []string{"snappy", "lz4"}},
		{"compaction.trigger.tombstone_count", TypeInt, []string{off}},
		{"tiered", TypeInt, []string{off}},
		{"tiered.path.fast", TypeDir, nil},
		{"tiered.path.slow", TypeDir, nil},
		{"cache_object_warming", TypeFlag, []string{"true", "false"}},
		{"expiration", TypeFlag, nil},
		{"expiration.retention_time", TypeDuration, []string{"unlimited"}},
		{"expiration.mode", TypeEnum, []string{"whole_file", "normal", off}},
	}
	out := make([]Setting, 0, len(rows))
	for _, r := range rows {
		out = append(out, Setting{
			Key: "leveldb." + r.option, Type: r.t, Words: r.words, Status: NoEffect,
			Reason: "messages are stored in Pebble; see message_store.sync", Doc: "Setting of LevelDB.",
		})
	}
	return out
}

// MinMemoryBudget is the lowest memory_budget. The buffers of the stores take a large part of it.
const MinMemoryBudget = 128 << 20

func checkMemoryBudget(v any) bool {
	size, _ := v.(int64)
	return size <= 0 || size >= MinMemoryBudget // auto has no size
}

func reservedSpaceSetting() Setting {
	return Setting{
		Key: ReservedSpace, Type: TypeBytes, Words: []string{Auto}, Default: Auto, Runtime: true,
		Doc: "The disk space, in addition to message_store.min_free_space, that the largest backlogs leave to the short queues. " +
			"It applies to the disk of this node and to that of its second copy. The value `auto` is 5 % of the disk, between 64MB and 4GB, " +
			"and never more than a quarter of the disk. With 0, one backlog can fill the disk.",
	}
}
