package check

import "github.com/mqadmin/mqadmin/internal/test/simulation/record"

// servesAlone reports whether a node without a majority accepts clients or their messages.
func (k *checker) servesAlone() bool {
	return k.IsSet("allow_register_during_netsplit", "on") || k.IsSet("allow_publish_during_netsplit", "on")
}

// hasNetsplitSetting reports whether a node without a majority does anything for its clients.
func (k *checker) hasNetsplitSetting() bool {
	return k.servesAlone() || k.IsSet("allow_subscribe_during_netsplit", "on") || k.IsSet("allow_unsubscribe_during_netsplit", "on")
}

// maySplit reports whether two nodes can both work without contact. Each node of a pair delivers its queues without the other.
func (k *checker) maySplit() bool { return k.servesAlone() || k.Nodes == 2 }

// servesFully reports whether a node without a majority accepts both clients and their messages.
func (k *checker) servesFully() bool {
	return k.IsSet("allow_register_during_netsplit", "on") && k.IsSet("allow_publish_during_netsplit", "on")
}

// limitsQueues reports whether the workload can reach a limit that drops messages.
func (k *checker) limitsQueues() bool {
	dropsFromSpool := k.IsSet("cluster_spool_full", "drop") && k.Settings["cluster_spool_max_bytes"] != ""
	return dropsFromSpool || k.IsSet("max_offline_messages", "0", "1", "5") || k.IsSet("max_online_messages", "1", "5") || k.IsSet("max_online_bytes", "1")
}

// hasSmallBuffers reports whether the workload can reach a limit that refuses messages.
func (k *checker) hasSmallBuffers() bool {
	return k.Settings["cluster_spool_max_bytes"] != "" || k.Settings["outgoing_clustering_buffer_size"] != ""
}

// detectsSlowly reports whether the nodes are configured to take long to notice a failure.
func (k *checker) detectsSlowly() bool {
	return k.IsSet("metadata.leader_timeout", "10s") || k.IsSet("link_ack_timeout", "1h") || k.IsSet("netsplit_grace", "1h")
}

// skipsSources reports whether a client that has moved is served before its former node can have answered.
func (k *checker) skipsSources() bool { return k.IsSet("remote_enqueue_timeout", "0", "1", "100") }

// isHastyAbout reports whether a timeout is so short that one lost packet causes an outage.
func (k *checker) isHastyAbout(lack record.Lack) bool {
	if lack == record.NoLink {
		return k.IsSet("link_ack_timeout", "100")
	}
	return lack == record.NoQuorum && k.IsSet("metadata.leader_timeout", "200ms")
}
