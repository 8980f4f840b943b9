package message

import "strings"

// BridgePrefix begins the client ids of the sessions that bridges have at this broker. Clients
// cannot use such ids.
const BridgePrefix = "$bridge/"

// IsBridge reports whether the session belongs to a bridge of this cluster.
func (s SessionID) IsBridge() bool { return strings.HasPrefix(s.ClientID, BridgePrefix) }
