package config

// IsWitness reports whether the node only votes, and serves no clients.
func (c *Config) IsWitness() bool { return c.Enum("cluster.role") == "witness" }
