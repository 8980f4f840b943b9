package machine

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

// reservations keeps the sockets of reserveAddress from being closed by the garbage collector.
var reservations sync.Map

// FreeAddress returns a loopback address on which nothing listens. Until this process ends, no other
// call returns the same address, not even in another process.
func FreeAddress() (string, error) {
	var err error
	for range 100 {
		address := fmt.Sprint("127.0.0.1:", firstPort+rand.IntN(portCount))
		if err = reserveAddress(address); err == nil {
			return address, nil
		}
	}
	return "", fmt.Errorf("finding a free port: %w", err)
}

// FreeAddresses returns the results of several calls of FreeAddress.
func FreeAddresses(count int) (addresses []string, err error) {
	for range count {
		address, err := FreeAddress()
		if err != nil {
			return nil, err
		}
		addresses = append(addresses, address)
	}
	return addresses, nil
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
