package record

// The kinds of findings about how nodes treat their clients. Only strict runs have them.
const (
	KindDenied       Kind = "denied"
	KindDisconnected Kind = "disconnected"
	KindInterrupted  Kind = "interrupted"
)

// The Kind of each planned action, besides PlannedStop. All but Reload send clients away.
const (
	Drain        = "drain"
	Rebalance    = "rebalance"
	Leave        = "leave"
	ListenerStop = "listener-stop"
	Reload       = "reload"
)

// Denial is a packet that told a client that it lacks a permission.
type Denial struct {
	Moment
	// Packet describes it, with its reason code.
	Packet string
}

// ReadyTime is a time in which a node has passed each of its health checks.
type ReadyTime struct {
	Interval
	Node string
}
