package packet

import "bytes"

// Protocol is a protocol that clients send to the ports of a broker.
type Protocol int

// The protocols that DetectProtocol recognizes.
const (
	ProtocolUnknown Protocol = iota
	ProtocolMQTT
	ProtocolTLS
	// ProtocolHTTP includes WebSocket.
	ProtocolHTTP
	// ProtocolProxy is a header of the PROXY protocol, version 1 or 2.
	ProtocolProxy
)

const (
	connectHeader   = 0x10
	handshakeRecord = 0x16
	tlsMajorVersion = 0x03
)

// DetectProtocol guesses the protocol from the first bytes of a connection, so that an error can say that the client uses the wrong port.
// One byte is enough for MQTT and TLS.
func DetectProtocol(first []byte) Protocol {
	switch {
	case len(first) == 0:
		return ProtocolUnknown
	case first[0] == connectHeader:
		return ProtocolMQTT
	case first[0] == handshakeRecord && (len(first) == 1 || first[1] == tlsMajorVersion):
		return ProtocolTLS
	case bytes.HasPrefix(first, []byte("GET ")):
		return ProtocolHTTP
	case bytes.HasPrefix(first, []byte("PROXY ")), bytes.HasPrefix(first, []byte("\r\n\r\n\x00\r\nQUIT")):
		return ProtocolProxy
	}
	return ProtocolUnknown
}
