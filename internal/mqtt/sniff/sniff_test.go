package sniff

import "testing"

func TestDetect(t *testing.T) {
	for first, want := range map[string]Protocol{
		"": Unknown, "\x10": MQTT, "\x10\x0c\x00\x04MQTT": MQTT,
		"\x16": TLS, "\x16\x03\x01": TLS, "\x16\x0c\x00\x04MQTT": Unknown,
		"G": Unknown, "GET /mqtt": HTTP,
		"PROXY TCP4": Proxy, "\r\n\r\n\x00\r\nQUIT\n": Proxy,
	} {
		if got := Detect([]byte(first)); got != want {
			t.Errorf("%q: got %d, want %d", first, got, want)
		}
	}
}
