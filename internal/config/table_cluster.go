package config

func clusterSettings() []Setting {
	return append([]Setting{
		{
			Key: "distributed_cookie", Secret: true,
			Doc: "The shared secret with which the nodes of a cluster authenticate each other. It is required unless the cluster port is on loopback. " +
				"Use at least 16 random characters.",
		},
		{
			Key: "allow_register_during_netsplit", Type: TypeFlag, Default: off, Runtime: true, Connect: true,
			Doc: "Accept new connections while this node has no quorum.",
		},
		{
			Key: "allow_publish_during_netsplit", Type: TypeFlag, Default: off, Runtime: true, Connect: true,
			Doc: "Accept published messages while this node has no quorum.",
		},
		{
			Key: "allow_subscribe_during_netsplit", Type: TypeFlag, Default: off, Runtime: true, Connect: true,
			Doc: "Accept new subscriptions while this node has no quorum.",
		},
		{
			Key: "allow_unsubscribe_during_netsplit", Type: TypeFlag, Default: off, Runtime: true, Connect: true,
			Doc: "Accept requests to unsubscribe while this node has no quorum.",
		},
		{
			Key: "cluster.announced_address", Form: "host:port, where the host is a name or an IP address",
			Doc: "The address at which other nodes reach this node's cluster port, if it differs from the listening address, for example behind NAT or " +
				"in a container with a mapped port. By default, a cluster port that listens on all addresses is announced with the host from nodename.",
		},
		{
			Key: "cluster.seeds", Form: "names or addresses, separated by commas, each as host, host:port or name@host", check: checkSeeds,
			Doc: "The nodes that this node contacts at its first start to find its cluster, so that `cluster join` is not needed. " +
				"List all nodes, including this one, and use the same list on every node. If none of the nodes is in a cluster yet, " +
				"they form one as soon as all of " +
				"them are running; until then this node accepts no clients. A node that restarts with an empty disk takes its former place in the " +
				"cluster. Each entry must resolve to a single node. An entry that ends in ? is skipped while its name is not in DNS.",
		},
		{
			Key: "netsplit_grace", Type: TypeDuration, Default: "3s",
			Doc: "How long a node may be without a quorum before the allow_*_during_netsplit settings apply. Operations wait during this time.",
		},
		{
			Key: "metadata.leader_timeout", Type: TypeDuration, Min: 200, Max: 60_000, Default: "1500",
			Doc: "How long the metadata leader may be silent before the other nodes elect a new one. " +
				"A leader also steps down if it does not hear from a majority for this long. Time during which this node's own process was paused is not " +
				"counted. Raise this setting on machines with long pauses, and use the same value on all nodes.",
		},
		{
			Key: "remote_enqueue_timeout", Type: TypeDuration, Words: []string{infinity}, Default: "5000", Runtime: true,
			Doc: "How long a client that reconnects to another node waits for its queue from the previous node. " +
				"After this time the connection proceeds without the queue.",
		},
		{
			Key: "link_ack_timeout", Type: TypeDuration, Default: "2s",
			Doc: "A link to another node is considered down if it receives no acknowledgement for this long. " +
				"Its messages are then written to the spool on disk.",
		},
		{
			Key: "outgoing_clustering_buffer_size", Type: TypeBytes, Default: "67108864",
			Doc: "The size of the memory buffer for each slow or unreachable node. When it is full, messages that only clean sessions need are dropped " +
				"and counted.",
		},
		{
			Key: "incoming_clustering_buffer_size", Type: TypeBytes, Default: "268500992",
			Doc: "The maximum size of a frame from another node, in bytes. It must be large enough for the largest message.",
		},
		{
			Key: "outgoing_clustering_flush_threshold", Type: TypeBytes, Default: "65536", Status: NoEffect,
			Reason: "each write starts as soon as the previous one has finished, and includes all pending data",
			Doc:    "The maximum number of bytes in one write to another node.",
		},
		{
			Key: "outgoing_cluster_handshake_ack_timeout", Type: TypeDuration, Default: "5000",
			Doc: "The time limit for another node to authenticate when a link is established.",
		},
		{
			Key: "cluster_ready_rpc_timeout", Type: TypeDuration, Default: "5000", Runtime: true,
			Doc: "How long a command that queries all nodes waits for their responses.",
		},
		{
			Key: "cluster_spool_full", Type: TypeEnum, Words: []string{"refuse", "drop"}, Default: "refuse", Runtime: true,
			Doc: "What happens to a message for an unreachable node when that node's spool is full. With refuse, the publisher gets no acknowledgement. " +
				"With drop, the message is dropped and counted.",
		},
		{
			Key: "cluster_spool_max_bytes", Type: TypeBytes, Words: []string{"auto"}, Default: "auto",
			Doc: "The maximum size of the spool, the disk buffer for one unreachable node. auto means a quarter of the disk space that was free at startup.",
		},
		{Key: "max_joining_time", Type: TypeDuration, Default: "60s", Doc: "How long `cluster join` waits for the new node to catch up with the cluster."},
	}, metadataSettings()...)
}

func metadataSettings() []Setting {
	return []Setting{
		{
			Key: "metadata.max_pending_commands", Type: TypeInt, Min: 1, Max: atLeast, Default: "65536",
			Doc: "The maximum number of changes that are waiting to be written to the metadata log. Further operations are refused as not ready.",
		},
		{
			Key: "metadata.max_overlay_commands", Type: TypeInt, Min: 1, Max: atLeast, Default: "1000000",
			Doc: "The maximum number of metadata changes that a node accepts while it has no quorum. Further operations are refused as not ready.",
		},
		{
			Key: "metadata.max_tombstones", Type: TypeInt, Min: 1, Max: atLeast, Default: "1000000",
			Doc: "The maximum number of deletions, including ended sessions, that the cluster remembers while a node is unreachable. " +
				"Above this limit the oldest deletions are forgotten. A deleted entry may then reappear if the unreachable node " +
				"changed that entry before the deletion.",
		},
		{
			Key: "metadata.log_store", Type: TypeEnum, Words: []string{"raft-wal", "bbolt"}, Default: "raft-wal", Status: NoEffect,
			Reason: "the metadata log always uses the same storage engine as the message store, and older logs are converted",
			Doc:    "The storage engine of the metadata log.",
		},
		{
			Key: "metadata.snapshot_min_bytes", Type: TypeBytes, Default: "16MB",
			Doc: "A node takes a snapshot when the metadata log has grown by this size, or by half the size of the last snapshot if that is more. " +
				"The nodes take their snapshots one after another, but a node stops waiting for its turn once the log has grown by twice that amount.",
		},
		{
			Key: "metadata_plugin", Type: TypeEnum, Words: []string{"vmq_plumtree", "vmq_swc"}, Default: "vmq_swc", Status: NoEffect,
			Reason: "metadata is replicated with Raft",
			Doc:    "Replicated metadata store.",
		},
		{Key: "outgoing_connect_options", Status: NoEffect, Reason: "it contains Erlang socket options", Doc: "Socket options of links to other nodes."},
		{Key: "plumtree.directory", Type: TypeDir, Status: NoEffect, Reason: "metadata is replicated with Raft", Doc: "Directory of Plumtree's metadata."},
		{
			Key: "plumtree.outstanding_limit", Type: TypeInt, Status: NoEffect, Reason: "metadata is replicated with Raft",
			Doc: "Plumtree's limit on outstanding broadcasts.",
		},
		{
			Key: "plumtree.drop_i_have_threshold", Type: TypeInt, Status: NoEffect, Reason: "metadata is replicated with Raft",
			Doc: "Plumtree's limit on lazy pushes.",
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
		Doc: "Setting of the metadata store of VerneMQ.",
	}
}

func storeSettings() []Setting {
	return append([]Setting{
		{
			Key: "message_store.sync", Type: TypeEnum, Words: []string{"always", "interval", "never"}, Default: "always",
			Doc: "When messages are flushed to disk (fsync). With `always`, a message is flushed before it is acknowledged. With " +
				"`interval`, messages are flushed periodically. With `never`, the operating system decides when to flush. If the whole " +
				"machine fails, and not just the process, only `always` preserves all acknowledged messages.",
		},
		{
			Key: "message_store.sync_interval", Type: TypeDuration, Default: "1s",
			Doc: "How often messages are flushed to disk if message_store.sync is interval.",
		},
		{
			Key: "message_store.directory", Aliases: []string{"vmq_generic_msg_store.store_dir", "leveldb_message_store.directory"}, Type: TypeDir,
			Default: "<data>/messages",
			Doc:     "The directory in which queued messages are stored.",
		},
		{
			Key: "message_store.max_pending_bytes", Type: TypeBytes, Default: "64MB",
			Doc: "The maximum size of the data that is waiting to be written to disk. At this limit, publishers have to wait.",
		},
		{
			Key: "message_store.min_free_space", Type: TypeBytes, Default: "64MB",
			Doc: "If the disk of the message store has less free space than this, the broker refuses messages that it would have to store (in MQTT 5 " +
				"with reason code 0x97). This leaves room to deliver and delete messages. With 0, the broker writes until the disk is full.",
		},
		{
			Key: "leveldb.maximum_memory.percent", Type: TypePercent, Min: 1, Max: 100, Default: "70",
			Doc: "The size of the message store's cache, as a percentage. 100 means one eighth of the machine's memory, or one " +
				"eighth of the container's memory limit. In VerneMQ, 100 means the whole memory.",
		},
		{
			Key: "leveldb.maximum_memory", Type: TypeBytes,
			Doc: "The size of the message store's cache, in bytes. It takes precedence over leveldb.maximum_memory.percent.",
		},
		{
			Key: "message_store_plugin", Default: "vmq_generic_msg_store", Status: NoEffect, Reason: "the message store is built in",
			Doc: "Plugin of the message store.",
		},
		{
			Key: "vmq_generic_msg_store.db_backend", Default: "leveldb", Status: NoEffect, Reason: "the message store is built in",
			Doc: "Back end of the message store.",
		},
		{
			Key: "vmq_generic_msg_store.nr_of_buckets", Type: TypeInt, Min: 1, Max: atLeast, Default: "12", Status: NoEffect,
			Reason: "the message store is one database",
			Doc:    "Number of databases of the message store.",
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
