// Package callheader names the gRPC and HTTP headers that several clients or servers of the admin API use.
package callheader

const (
	// Renewable marks a caller whose token comes from a file or a provider. It is also the metadata of the error that tells such a
	// caller to wait for its next token.
	Renewable = "mqadmin-renewable"
	// Heartbeat has the interval at which a worker or a producer sends heartbeats.
	Heartbeat = "mqadmin-heartbeat"
)
