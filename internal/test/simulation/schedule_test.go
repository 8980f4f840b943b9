package simulation

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// measureDelays returns the delays of ten writes to a connection, one in each period of its generator. With isBusy, another connection
// is opened first, and both have further writes.
func measureDelays(t *testing.T, seed uint64, isBusy bool) (delays []time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		network, clients := NewNetwork(seed), &endpoint{host: "client"}
		socket, err := network.listen(&endpoint{host: "n1"}, "127.0.0.1:1883")
		if err != nil {
			t.Fatal(err)
		}
		dial := func(caller string) *Conn {
			conn, err := network.dial(t.Context(), clients, caller, socket.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			return conn
		}
		var other *Conn
		if isBusy {
			other = dial("other")
		}
		conn := dial("measured")
		for range 10 {
			time.Sleep(generatorPeriod)
			if isBusy {
				_, _ = other.Write([]byte("before"))
			}
			_, _ = conn.Write([]byte("measured"))
			delays = append(delays, time.Until(conn.out.last))
			if isBusy {
				_, _ = conn.Write([]byte("after"))
			}
		}
	})
	return delays
}

func TestDelaysDependOnlyOnTheSeed(t *testing.T) {
	t.Parallel()
	quiet := measureDelays(t, 1, false)
	if busy := measureDelays(t, 1, true); !slices.Equal(busy, quiet) {
		t.Errorf("other writes have changed the delays from %v to %v", quiet, busy)
	}
	if slices.Equal(measureDelays(t, 2, false), quiet) || quiet[0] == quiet[1] {
		t.Errorf("the delays %v do not vary with the seed and the time", quiet)
	}
}
