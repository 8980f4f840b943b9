package simulation

import (
	"errors"
	"time"
)

// StartFailure says why a start ends before the node has served a client.
type StartFailure string

// The failures of a start.
const (
	StartKilled     StartFailure = "kill -9 during the start"
	StartPoweredOff StartFailure = "power off during the start"
	StartPortInUse  StartFailure = "the MQTT port is in use"
)

// doom is the failure that awaits a start. With the zero value there is none.
type doom struct {
	failure StartFailure
	crash   <-chan time.Time
}

var errDoomed = errors.New("the simulation has made the start fail")

// FailStart starts the broker, and returns when it is down again. A crash happens after a delay, or as soon as the listeners are open.
func (n *Node) FailStart(failure StartFailure, delay time.Duration) {
	n.doom = doom{failure: failure}
	defer func() { n.doom = doom{} }()
	if failure != StartPortInUse {
		n.doom.crash = time.After(delay)
	}
	if n.Start() == nil {
		n.crash(string(failure), failure == StartPoweredOff)
	}
}

func (n *Node) crashStart() { n.detach(string(n.doom.failure), n.doom.failure == StartPoweredOff) }
