package topic

import "strings"

// bridgeStatePrefix is the prefix of topics on which mosquitto's bridges publish whether they are connected.
const bridgeStatePrefix = "$SYS/broker/connection/"

// ReservedText is the cause of refusing a topic for which IsReserved is true.
const ReservedText = "the topics below $SYS, $share, $queue, $delayed, $job, $import and $mqadmin are reserved for the broker"

// IsReserved reports whether clients cannot publish to a topic, because the broker uses it. Any other topic that begins with "$" is an
// ordinary one, such as those of AWS IoT and Azure IoT Hub.
func IsReserved(name string) bool {
	if !strings.HasPrefix(name, "$") {
		return false
	}
	switch first, _, _ := strings.Cut(name, "/"); first {
	case "$SYS":
		return !strings.HasPrefix(name, bridgeStatePrefix)
	case "$share", "$queue", "$delayed", "$job", "$import", "$mqadmin":
		return true
	}
	return false
}
