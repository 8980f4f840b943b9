package config

const (
	// Auto is the value of a limit that follows the room on the disks and in memory.
	Auto = "auto"
	// ReservedSpace is the key of the disk space that is kept for short queues.
	ReservedSpace = "message_store.reserved_space"
	// autoQueueLimit applies to QoS 0 messages, whose publishers cannot be refused.
	autoQueueLimit = 1000
)

// IsAuto reports whether a limit follows the available room.
func (c *Config) IsAuto(key string) bool { return c.String(key) == Auto }

// QueueLimit returns a number of messages. For Auto it is the limit for QoS 0.
func (c *Config) QueueLimit(key string) int {
	if c.IsAuto(key) {
		return autoQueueLimit
	}
	return c.Int(key)
}
