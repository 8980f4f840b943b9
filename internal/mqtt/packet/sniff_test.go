package packet

import "testing"

func TestDetectProtocol(t *testing.T) {
	for first, want := range map[string]Protocol{
		"": ProtocolUnknown, "\x10": ProtocolMQTT, "\x10\x0c\x00\x04MQTT": ProtocolMQTT,
		"\x16": ProtocolTLS, "\x16\x03\x01": ProtocolTLS, "\x16\x0c\x00\x04MQTT": ProtocolUnknown,
		"G": ProtocolUnknown, "GET /mqtt": ProtocolHTTP,
		"PROXY TCP4": ProtocolProxy, "\r\n\r\n\x00\r\nQUIT\n": ProtocolProxy,
	} {
		if got := DetectProtocol([]byte(first)); got != want {
			t.Errorf("%q: got %d, want %d", first, got, want)
		}
	}
}
