//go:build race

package netio

// raceEnabled makes readFD and writeFD use the ordinary system calls. The race detector follows only those, and would
// otherwise report races between goroutines that synchronize through a socket.
const raceEnabled = true
