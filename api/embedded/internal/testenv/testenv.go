// Package testenv connects package embeddedtest to a node, so that the public API of package embedded needs no internal type.
package testenv

import (
	mqtt "github.com/mochi-mqtt/server/v2"

	"github.com/mqadmin/mqadmin/internal/broker"
)

// Hook provides no method of mochi. A Server recognizes it by its type.
type Hook struct {
	mqtt.HookBase
	// Prepare is called before the node starts, and may change its System. abort closes the sockets of the clients, makes
	// all calls of the Server fail, and ends the node without the steps of a planned stop.
	Prepare func(sys *broker.System, abort func())
}
