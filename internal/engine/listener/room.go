package listener

import (
	"sync"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// shared has the common limits of all listeners of a Manager.
type shared struct {
	// clients, requests and refusals bound the open connections of MQTT
	// clients, those of http and https listeners, and those that are being
	// refused.
	clients, requests, refusals room
	handshakes                  *handshakes
	frameBuffers                sync.Pool // of *frameBuffer
}

func newShared(o *Options) *shared {
	return &shared{
		clients: room{most: int64(o.MaxClients)}, requests: room{most: int64(o.MaxRequests)}, refusals: room{most: int64(o.MaxRefusals)},
		handshakes: newHandshakes(o.MaxHandshakes, o.HandshakePatience, o.Metrics),
	}
}

// connections returns the room for the connections of a type of listener.
func (s *shared) connections(t Type) *room {
	if t.MQTT() {
		return &s.clients
	}
	return &s.requests
}

// room counts connections of several listeners against one limit, 0 for none.
type room struct {
	most int64
	used atomic.Int64
}

// take counts a connection in. It reports false if there are too many.
func (r *room) take() bool {
	if n := r.used.Add(1); r.most > 0 && n > r.most {
		r.used.Add(-1)
		return false
	}
	return true
}

// release counts a connection out.
func (r *room) release() { r.used.Add(-1) }

// refusals are the counters of connections that a listener did not serve.
type refusals struct{ refused, byProcess, unanswered, failed *metrics.Counter }

func newRefusals(r *metrics.Registry, of metrics.Label) refusals {
	return refusals{
		refused: r.Counter("listener_connections_refused", "Connections refused because of max_connections or the limit on open files.", of),
		byProcess: r.Counter("listener_connections_refused_by_file_limit",
			"Connections refused because the process had reached its limit on open files (ulimit -n).", of),
		unanswered: r.Counter("listener_refusals_unanswered", "Connections that the listener closed without a response, because "+
			"it was already busy refusing too many others (max_connection_refusals).", of),
		failed: r.Counter("listener_connections_failed", "Connections that failed before the MQTT handshake, because of an error "+
			"in the PROXY header, the TLS handshake or the WebSocket upgrade.", of),
	}
}
