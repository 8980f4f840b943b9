package clustertest

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
)

// The ports of FreeAddress are below the range from which systems take the ports of outgoing
// connections, so a broker that is down finds its port free when it starts again.
const (
	firstPort = 10000
	portCount = 20000
)

// ReleasedPort is the first of the three cluster ports that are stored in the data of released
// versions (testdata/released). FreeAddress leaves them free.
const ReleasedPort = 24881

// reservations keeps the sockets of reserveAddress from being closed by the garbage collector.
var reservations sync.Map

// FreeAddress returns a loopback address on which nothing listens. Until this process ends, no other
// call returns the same address, not even in another process.
func FreeAddress() (string, error) {
	var err error
	for range 100 {
		port := firstPort + rand.IntN(portCount)
		if port >= ReleasedPort && port < ReleasedPort+3 {
			continue
		}
		address := fmt.Sprint("127.0.0.1:", port)
		if err = reserveAddress(address); err == nil {
			return address, nil
		}
	}
	return "", fmt.Errorf("finding a free port: %w", err)
}

// reserveAddress binds the UDP port of the same number, as a lock that all processes see.
func reserveAddress(address string) error {
	lock, err := net.ListenPacket("udp", address)
	if err != nil {
		return err
	}
	reservations.Store(address, lock)
	ln, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	return ln.Close()
}
