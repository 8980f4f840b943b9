//go:build !linux

package broker

import "net"

func processIO() (in, out int64, ok bool) { return 0, 0, false }

func listenSocket(network, address string) (net.Listener, error) { return net.Listen(network, address) }

// acceptDelay: silent connections are not delayed here.
const acceptDelay = 0
