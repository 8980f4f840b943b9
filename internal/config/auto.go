package config

const (
	// Auto is the value of a limit that follows the size of the disk.
	Auto = "auto"
	// ReservedSpace is the key of the disk space that is kept for short queues.
	ReservedSpace = "message_store.reserved_space"
)

// ListAutoKeys returns the settings that are Auto in a new installation. Their defaults differ, so that an existing file keeps its meaning.
func ListAutoKeys() []string {
	return []string{"max_online_messages", "max_offline_messages", ReservedSpace}
}

// IsAuto reports whether a limit follows the size of the disk.
func (c *Config) IsAuto(key string) bool {
	if key == ReservedSpace && c.entries[key] == nil { // otherwise nothing would limit such queues
		return c.IsAuto("max_online_messages") || c.IsAuto("max_offline_messages")
	}
	return c.String(key) == Auto
}

// QueueLimit returns a number of messages. For Auto it is the default, which applies wherever the disk cannot take them.
func (c *Config) QueueLimit(key string) int {
	if !c.IsAuto(key) {
		return c.Int(key)
	}
	s, _, _ := c.value(key)
	return c.defaultOf(s).(int)
}
