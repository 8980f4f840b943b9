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
	c.overlayCommands = m.Counter("metadata_overlay_commands", "Metadata commands answered without quorum.")
	c.tombstonesForgotten = m.Counter("metadata_tombstones_forgotten", "Deletions forgotten before a member that is away has heard of them, because there were metadata.max_tombstones.")
	c.overlayRefusals = m.Counter("metadata_overlay_full", "Metadata commands refused because the overlay journal was full.")
	c.latency = latencies{
		propose:  m.Histogram("metadata_put_microseconds", "Commands of this node, from being handed in until they were applied here.", metrics.Decades()),
		commit:   m.Histogram("raft_commit_microseconds", "Log entries of this node as leader, from being handed to Raft until they were committed and applied here.", metrics.Latencies()),
		apply:    m.Histogram("raft_apply_microseconds", "Log entries applied here, routing tables and everything else that follows them included.", metrics.Latencies()),
		fsync:    m.Histogram("raft_fsync_microseconds", "Writes of the metadata log until they were on disk.", metrics.Latencies()),
		commands: m.Histogram("raft_entry_commands", "Commands in one log entry of this node as leader.", metrics.Sizes()),
	}
	m.CounterFunc("netsplit_detected", "Times that this node lost the quorum.", func() int64 { return int64(c.netsplitsDetected.Value()) })
	m.CounterFunc("netsplit_resolved", "Times that this node found the quorum again.", func() int64 { return int64(c.netsplitsResolved.Value()) })
}
