package line

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
)

func TestProgressRisesDuringALargeWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer far.Close()
		conn := &Conn{Conn: near}
		go conn.Write(make([]byte, 4*chunkSize)) //nolint:errcheck // the test reads only a part
		for chunks := range int64(3) {
			if synctest.Wait(); conn.MeasureProgress() != chunks*chunkSize {
				t.Fatalf("after %d chunks, the progress is %d", chunks, conn.MeasureProgress())
			}
			if _, err := io.CopyN(io.Discard, far, chunkSize); err != nil {
				t.Fatal(err)
			}
		}
	})
}
