package replica

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// recorder is a receiver that describes its requests, and answers all of them with result. A snapshot that fails is not read.
type recorder struct {
	requests []string
	deferred string // is not among the requests, because it has no answer
	result   error
}

func (r *recorder) applyEntries(after uint64, list []msgstore.Changes) error {
	r.requests = append(r.requests, fmt.Sprintf("entries after %d: %s", after, list))
	return r.result
}

func (r *recorder) keepDeferred(c msgstore.Changes) {
	r.deferred = string(c)
}

func (r *recorder) installSnapshot(index uint64, archive *io.LimitedReader) error {
	if r.result != nil {
		return r.result
	}
	data, err := io.ReadAll(archive)
	r.requests = append(r.requests, fmt.Sprintf("snapshot %d: %s", index, data))
	return err
}

// withSender runs a test with a sender whose holder passes the requests to a recorder.
func withSender(t *testing.T, test func(*testing.T, *frameSender, *recorder)) {
	synctest.Test(t, func(t *testing.T) {
		primary, holder := net.Pipe()
		to, r := newFrameSender(primary), new(recorder)
		defer to.close()
		go func() {
			defer holder.Close()
			serveFrames(holder, r, restorer{})
		}()
		test(t, to, r)
	})
}

func TestDeferredCommitHasNoAnswer(t *testing.T) {
	primary, holder := net.Pipe()
	to, r := newFrameSender(primary), &recorder{result: errGap}
	defer to.close()
	go serveFrames(holder, r, restorer{})
	if err := to.writeDeferred(msgstore.Changes("ab")); err != nil {
		t.Fatal(err)
	}
	if err := to.sendEntries(1, nil); !errors.Is(err, errGap) || r.deferred != "ab" {
		t.Errorf("the next request has the answer %v, and the holder keeps %q", err, r.deferred)
	}
}

func TestRequestsArrive(t *testing.T) {
	withSender(t, func(t *testing.T, to *frameSender, r *recorder) {
		large := strings.Repeat("x", 3*frameBuffer)
		r.result = errGap
		if err := to.sendEntries(1, nil); !errors.Is(err, errGap) {
			t.Errorf("a gap is reported as %v", err)
		}
		r.result = nil
		err := errors.Join(
			to.sendSnapshot(5, strings.NewReader(large), int64(len(large)), 1),
			to.sendEntries(5, []msgstore.Changes{[]byte(large), []byte("a")}),
			to.sendEntries(7, []msgstore.Changes{[]byte("b")}),
		)
		want := []string{"entries after 1: []", "snapshot 5: " + large, "entries after 5: [" + large + " a]", "entries after 7: [b]"}
		if diff := cmp.Diff(want, r.requests); diff != "" || err != nil {
			t.Error(diff, err)
		}
	})
}

func TestFailedEntriesAreNoGap(t *testing.T) {
	withSender(t, func(t *testing.T, to *frameSender, r *recorder) {
		r.result = errors.New("disk full")
		if err := to.sendEntries(1, []msgstore.Changes{[]byte("a")}); !errors.Is(err, errHolderDisk) {
			t.Errorf("got %v", err)
		}
	})
}

func TestFailedSnapshotNamesItsCause(t *testing.T) {
	withSender(t, func(t *testing.T, to *frameSender, r *recorder) {
		const size = 1 << 20
		r.result = errors.New("disk full")
		if err := to.sendSnapshot(1, bytes.NewReader(make([]byte, size)), size, 0); err == nil || err.Error() != "disk full" {
			t.Errorf("got %v", err)
		}
	})
}

// These bytes are part of version 3 of the cluster port's protocol, and must not change.
const (
	entriesFrame  = "01" + "0000000000000007" + "0000000000000013" + "0000000000000002" + "6162" + "0000000000000001" + "63"
	snapshotFrame = "02" + "0000000000000009" + "0000000000000003" + "746172"
)

// scriptedConn reads from in, and writes to out.
type scriptedConn struct {
	net.Conn
	in  io.Reader
	out bytes.Buffer
}

func (c *scriptedConn) Read(b []byte) (int, error)  { return c.in.Read(b) }
func (c *scriptedConn) Write(b []byte) (int, error) { return c.out.Write(b) }

func TestFrameFormat(t *testing.T) {
	unused, _ := net.Pipe()
	c := &scriptedConn{Conn: unused, in: strings.NewReader("\x02\x01\x03why")}
	to := newFrameSender(c)
	gap, stored := to.sendEntries(7, []msgstore.Changes{[]byte("ab"), []byte("c")}), to.sendSnapshot(9, strings.NewReader("tar"), 3, 0)
	if got := hex.EncodeToString(c.out.Bytes()); got != entriesFrame+snapshotFrame {
		t.Errorf("the requests are %s", got)
	}
	if failed := to.readAnswer(); !errors.Is(gap, errGap) || stored != nil || fmt.Sprint(failed) != "why" {
		t.Errorf("the answers are %v, %v and %v", gap, stored, failed)
	}
}

// The holder confirms only what it has passed to its receiver.
func FuzzServeFrames(f *testing.F) {
	for _, seed := range []string{
		entriesFrame + snapshotFrame, entriesFrame[:40], "03" + entriesFrame[2:], "04" + entriesFrame[2:],
		"0100000000000000017fffffffffffffff", "010000000000000001ffffffffffffffff",
		strings.Replace(entriesFrame, "00026162", "ff026162", 1),
	} {
		data, _ := hex.DecodeString(seed)
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		c, r := &scriptedConn{in: bytes.NewReader(data)}, new(recorder)
		serveFrames(c, r, restorer{})
		confirmed, _, _ := bytes.Cut(c.out.Bytes(), []byte{answerFailed})
		if !bytes.Equal(confirmed, bytes.Repeat([]byte{answerStored}, len(r.requests))) {
			t.Errorf("the answers to %q are %q", r.requests, c.out.Bytes())
		}
	})
}
