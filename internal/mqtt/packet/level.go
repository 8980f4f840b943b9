package packet

// DescribeLevel returns the name of the protocol level in a CONNECT packet, such as "MQTT 3.1.1" for 4.
func DescribeLevel(level uint32) string {
	const bridge = 128 // set by bridges
	text := map[uint32]string{3: "MQTT 3.1", 4: "MQTT 3.1.1", 5: "MQTT 5"}[level%bridge]
	if level >= bridge {
		text += ", bridge"
	}
	return text
}
