//go:build !unix

package broker

func usage() (processUsage, bool) { return processUsage{}, false }

// isWritable is always true, because this system answers the question only to an attempt.
func isWritable(string) bool { return true }
