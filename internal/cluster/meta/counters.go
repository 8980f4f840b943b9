package meta

import "github.com/mqadmin/mqadmin/internal/observe/metrics"

// counters are the metrics of a Store. Those of netsplits must survive a reset of the metrics: a
// netsplit is in progress while more were detected than resolved.
type counters struct {
	netsplitsDetected, netsplitsResolved metrics.Counter
	overlayCommands, overlayRefusals     *metrics.Counter
	tombstonesForgotten                  *metrics.Counter
	latency                              latencies
}

// latencies are histograms of the duration of commands in microseconds, and of commands per entry.
type latencies struct{ propose, commit, apply, fsync, commands *metrics.Histogram }

func (c *counters) register(m *metrics.Registry) {
	c.overlayCommands = m.Counter("metadata_overlay_commands", "Metadata changes that this node accepted while it could not reach a "+
		"majority of the cluster.")
	c.tombstonesForgotten = m.Counter("metadata_tombstones_forgotten", "Records of deleted metadata entries that were discarded "+
		"before an unreachable node had received them. "+
		"The broker discards such records when their number reaches metadata.max_tombstones.")
	c.overlayRefusals = m.Counter("metadata_overlay_full", "Metadata changes that this node refused while it could not reach a "+
		"majority of the cluster. A node in that state accepts only a limited number of changes.")
	c.latency = latencies{
		propose: m.Histogram("metadata_put_microseconds", "Time from when this node submits a metadata change until it has "+
			"applied the change.", metrics.Decades()),
		commit: m.Histogram("raft_commit_microseconds", "Time that Raft took to commit and apply one log entry, measured on the leader.",
			metrics.Latencies()),
		apply: m.Histogram("raft_apply_microseconds", "Time that this node takes to apply a Raft log entry. "+
			"This includes updating the routing tables and other data that depends on the entry.", metrics.Latencies()),
		fsync: m.Histogram("raft_fsync_microseconds", "Time to write to the metadata log and sync it to disk.", metrics.Latencies()),
		commands: m.Histogram("raft_entry_commands", "Number of metadata changes in each Raft log entry that this node wrote while it was the leader.",
			metrics.Sizes()),
	}
	m.CounterFunc("netsplit_detected", "Number of times that this node lost contact with a majority of the cluster.",
		func() int64 { return int64(c.netsplitsDetected.Value()) })
	m.CounterFunc("netsplit_resolved", "Number of times that this node regained contact with a majority of the cluster.",
		func() int64 { return int64(c.netsplitsResolved.Value()) })
}
