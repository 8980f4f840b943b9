//go:build !linux

package loadgen

import (
	"errors"
	"time"
)

func (*Conn) timeArrivals() error {
	return errors.New("only Linux reports when data reached a socket")
}

func sleepUntil(t time.Time) { time.Sleep(time.Until(t)) }
