//go:build !unix

package broker

// isWritable is always true, because this system answers the question only to an attempt.
func isWritable(string) bool { return true }
