// Package sniff recognizes the protocol of a client that has connected to the wrong port.
package sniff

import "bytes"

// Protocol is a protocol that clients send to the ports of a broker.
type Protocol int

// The protocols that Detect recognizes.
const (
	Unknown Protocol = iota
	MQTT
	TLS
	// HTTP includes WebSocket.
	HTTP
	// Proxy is a header of the PROXY protocol, version 1 or 2.
	Proxy
)

const (
	connectHeader   = 0x10
	handshakeRecord = 0x16
	tlsMajorVersion = 0x03
)

// Detect guesses the protocol from the first bytes of a connection, so that an error can say that the client uses the wrong port.
// One byte is enough for MQTT and TLS.
func Detect(first []byte) Protocol {
	switch {
	case len(first) == 0:
		return Unknown
	case first[0] == connectHeader:
		return MQTT
	case first[0] == handshakeRecord && (len(first) == 1 || first[1] == tlsMajorVersion):
		return TLS
	case bytes.HasPrefix(first, []byte("GET ")):
		return HTTP
	case bytes.HasPrefix(first, []byte("PROXY ")), bytes.HasPrefix(first, []byte("\r\n\r\n\x00\r\nQUIT")):
		return Proxy
	}
	return Unknown
}
