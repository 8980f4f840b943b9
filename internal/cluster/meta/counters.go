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
	c.overlayCommands = m.Counter("metadata_overlay_commands", "Metadata commands that this node accepted without a quorum.")
	c.tombstonesForgotten = m.Counter("metadata_tombstones_forgotten", "Records of deletions (tombstones) that were discarded "+
		"because metadata.max_tombstones was reached, although an unreachable member had not received them yet.")
	c.overlayRefusals = m.Counter("metadata_overlay_full", "Metadata commands refused because the journal of changes made "+
		"without a quorum (the overlay journal) was full.")
	c.latency = latencies{
		propose: m.Histogram("metadata_put_microseconds", "Time from submitting a metadata command on this node until this node applied it.", metrics.Decades()),
		commit: m.Histogram("raft_commit_microseconds", "Time that this node, as leader, took to commit and apply a log "+
			"entry after passing the entry to Raft.", metrics.Latencies()),
		apply:    m.Histogram("raft_apply_microseconds", "Time to apply a Raft log entry on this node, including the updates of routing tables and other derived state.", metrics.Latencies()),
		fsync:    m.Histogram("raft_fsync_microseconds", "Time to write to the metadata log and sync it to disk.", metrics.Latencies()),
		commands: m.Histogram("raft_entry_commands", "Number of commands per Raft log entry that this node wrote as leader.", metrics.Sizes()),
	}
	m.CounterFunc("netsplit_detected", "Number of times that this node lost the quorum.", func() int64 { return int64(c.netsplitsDetected.Value()) })
	m.CounterFunc("netsplit_resolved", "Number of times that this node regained the quorum.", func() int64 { return int64(c.netsplitsResolved.Value()) })
}
