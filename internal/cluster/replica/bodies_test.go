package replica

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"testing"
	"testing/synctest"

	"github.com/mqadmin/mqadmin/internal/cluster/bodycache"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
	"github.com/mqadmin/mqadmin/internal/storage/young"
)

const bodyBytes = 10_000

func makeJob(seq uint64) *message.Message {
	return &message.Message{ID: message.ID{Origin: 2, Sequence: seq}, Topic: "jobs", Payload: bytes.Repeat([]byte{byte(seq)}, bodyBytes)}
}

// makeChanges returns a commit of a journal that enqueues some messages.
func makeChanges(list ...*message.Message) msgstore.Changes {
	b := young.NewBuilder(young.NewState())
	q := b.AddQueue(1, message.SessionID{ClientID: "worker"})
	for i, m := range list {
		b.Share(young.Place{Queue: q, Seq: uint64(i + 1)}, nil, m)
	}
	_, framed := b.Finish(young.Write{Number: 1}, []byte{1}, make([]byte, 40))
	return framed
}

type countingConn struct {
	net.Conn
	written int
}

func (c *countingConn) Write(b []byte) (int, error) {
	c.written += len(b)
	return c.Conn.Write(b)
}

func TestHolderStoresWholeEntriesWhateverIsLeftOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var atPrimary, atHolder bodycache.Cache
		for _, c := range []*bodycache.Cache{&atPrimary, &atHolder} {
			c.SetLimit(bodycache.MaxBytes)
			defer c.SetLimit(0)
		}
		stored := map[message.ID]*message.Message{}
		near, far := net.Pipe()
		conn, r := &countingConn{Conn: near}, new(recorder)
		to := newFrameSender(conn)
		to.bodies = shortener{cache: &atPrimary, holder: 2}
		defer to.close()
		go serveFrames(far, r, restorer{cache: &atHolder, primary: 1, appendStored: func(b []byte, id message.ID) []byte {
			if m := stored[id]; m != nil {
				return m.AppendBinary(b)
			}
			return b
		}})
		expect := func(step string, wantBodies int, wantErr error, list ...*message.Message) {
			conn.written, r.requests = 0, nil
			entries := []msgstore.Changes{makeChanges(list...), makeChanges()}
			want := []string{fmt.Sprintf("entries after 1: %s", entries)}
			if wantErr != nil {
				want = nil
			}
			if err := to.sendEntries(1, entries); !errors.Is(err, wantErr) || conn.written/bodyBytes != wantBodies {
				t.Errorf("%s: %d bytes were sent, and the answer is %v; want %d bodies and %v", step, conn.written, err, wantBodies, wantErr)
			}
			if fmt.Sprint(r.requests) != fmt.Sprint(want) {
				t.Errorf("%s: the holder has stored other entries than the primary", step)
			}
		}
		fromHolder := func(m *message.Message) *message.Message {
			atPrimary.Keep(m.AppendBinary(nil), 2)
			return m
		}

		own, cached, inStore, lost := makeJob(1), fromHolder(makeJob(2)), fromHolder(makeJob(3)), fromHolder(makeJob(4))
		atHolder.KeepMessage(cached)
		stored[inStore.ID] = inStore
		expect("in the cache and in the store", 1, nil, cached, own, inStore)
		expect("sent before", 0, nil, own)

		changed := *cached
		changed.Expires = 5
		expect("with another expiry", 1, nil, &changed)

		stored[lost.ID] = &message.Message{ID: lost.ID, Topic: "jobs", Payload: lost.Payload, Expires: 5}
		expect("only another copy in the store", 0, errNoBody, own, lost)
		expect("the next attempt", 2, nil, own, lost)
	})
}
