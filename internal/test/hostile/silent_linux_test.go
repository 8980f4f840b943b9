package hostile

import (
	"testing"
	"time"
)

// TestSilenceEndsInTime: a connection that sends nothing has mqtt_connect_timeout
// from its beginning, not from when the system hands it over.
func TestSilenceEndsInTime(t *testing.T) {
	s := serve(t, "mqtt_connect_timeout = 2000")
	for range 5 { // on a busy machine, both timers can fire together
		silent := watchConnection(t, s.addr, nil)
		time.Sleep(700 * time.Millisecond) // less than the time for which the system holds a silent connection back
		later := watchConnection(t, s.addr, []byte{0x10})
		if first, second := <-silent, <-later; first.Before(second) {
			return
		}
	}
	t.Error("a silent connection outlasts one that was opened later and has sent a byte")
}

// watchConnection opens a connection, sends some bytes, and reports when the broker closes it.
func watchConnection(t *testing.T, address string, sent []byte) <-chan time.Time {
	t.Helper()
	earliest := time.Now().Add(1900 * time.Millisecond) // load can only delay the end
	c, err := dial(address)
	if err == nil {
		_, err = c.Write(sent)
	}
	if err != nil {
		t.Fatal(err)
	}
	closed := make(chan time.Time, 1)
	go func() {
		defer c.Close()
		if err := closedWithin(c, patience); err != nil || time.Now().Before(earliest) {
			t.Errorf("the connection was not closed by its timeout: %v", err)
		}
		closed <- time.Now()
	}()
	return closed
}
