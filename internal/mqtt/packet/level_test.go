package packet

import "testing"

func TestDescribeLevel(t *testing.T) {
	for level, want := range map[uint32]string{4: "MQTT 3.1.1", 5: "MQTT 5", 131: "MQTT 3.1, bridge"} {
		if got := DescribeLevel(level); got != want {
			t.Errorf("level %d: got %q, want %q", level, got, want)
		}
	}
}
