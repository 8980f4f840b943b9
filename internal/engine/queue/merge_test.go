package queue

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// export returns all pages of the queue.
func (r *rig) export(limit int) (pages []Page) {
	for p := (Page{}); !p.IsLast; {
		var err error
		p, err = r.m.Export(context.Background(), sid, p.Span.Until, limit, alwaysTheirs)
		r.must(err)
		pages = append(pages, p)
	}
	return pages
}

func (r *rig) merge(pages ...Page) {
	for _, p := range pages {
		r.must(r.m.Merge(context.Background(), sid, p))
	}
}

func (r *rig) mergeFrom(source *rig) { r.merge(source.export(3)...) }

// offerOf returns the nth QoS 2 entry of another node.
func offerOf(n int) Delivery {
	at := ticket.Time(10 * n)
	return Delivery{
		Message: &message.Message{ID: message.ID{Origin: 2, Sequence: uint64(n)}, Topic: "t", Payload: []byte(strconv.Itoa(n)), QoS: 2},
		QoS:     2, Ticket: ticket.Ticket{ID: ticket.ID{Run: 2, Time: at}, Previous: at - 10},
	}
}

func (r *rig) enqueue(d Delivery) error {
	return r.m.cfg.Txns.DoAndWait(context.Background(), func(tx *txn.Tx) error { return r.m.Enqueue(tx, new(Place), sid, &d) })
}

func (r *rig) offer(numbers ...int) {
	r.t.Helper()
	for _, n := range numbers {
		r.must(r.enqueue(offerOf(n)))
	}
}

// connect opens the session with a window of two messages, and attaches a client.
func (r *rig) connect(o OpenRequest) *Attachment {
	a, err := r.reopen(o).Attach(newConsumer())
	r.must(err)
	return a
}

func (r *rig) reopen(o OpenRequest) *Queue {
	o.ID, o.Durable, o.Expiry, o.Options = sid, true, message.NeverExpires, Options{MaxOnline: -1, MaxOffline: -1, MaxInflight: 2, Mode: r.mode}
	q, err := r.m.Open(o)
	r.must(err)
	return q
}

// pullAfterDisk returns the next packet, unless there is none even after the disk has answered. It needs a bubble.
func pullAfterDisk(a *Attachment) []Out {
	if out := a.Pull(nil, 1); len(out) > 0 {
		return out
	}
	synctest.Wait()
	return a.Pull(nil, 1)
}

// receiver is a client that keeps the packet identifiers of QoS 2 messages until PUBREL, and ignores repetitions.
type receiver struct {
	ids []uint16
	got []string
}

// take handles up to n packets. It does not answer the last one.
func (c *receiver) take(r *rig, a *Attachment, n int) {
	for ; n > 0; n-- {
		out := pullAfterDisk(a)
		if len(out) == 0 {
			return
		}
		p := out[0]
		if p.Pubrel {
			c.ids = slices.DeleteFunc(c.ids, func(id uint16) bool { return id == p.PacketID })
		} else if !slices.Contains(c.ids, p.PacketID) {
			c.ids, c.got = append(c.ids, p.PacketID), append(c.got, string(p.Message.Payload))
		}
		switch {
		case n == 1:
		case p.Pubrel:
			r.must(a.Pubcomp(p.PacketID))
		default:
			r.must(a.Pubrec(p.PacketID, packet.Success))
		}
	}
}

// expect completes all exchanges, and compares the payloads.
func (r *rig) expect(a *Attachment, want ...string) {
	r.t.Helper()
	var c receiver
	c.take(r, a, math.MaxInt)
	r.same(want, c.got)
}

// withTwoNodes runs a test in a bubble.
func withTwoNodes(t *testing.T, test func(t *testing.T, one, two *rig)) {
	synctest.Test(t, func(t *testing.T) {
		one, _ := newCopiedRig(t)
		two, _ := newCopiedRig(t)
		test(t, one, two)
	})
}

func TestOfferIsAcceptedOnceAndInOrder(t *testing.T) {
	withTwoNodes(t, func(t *testing.T, one, two *rig) {
		a := one.connect(OpenRequest{})
		second := offerOf(2)
		second.Follows = offerOf(1).Ticket.ID
		if err := one.enqueue(second); !errors.Is(err, ErrEarly) {
			t.Errorf("before its predecessor: %v", err)
		}
		one.offer(1)
		one.must(one.enqueue(second))
		repeat := func(r *rig, when string) {
			if err := r.enqueue(second); !errors.Is(err, ErrRepeated) {
				t.Errorf("%s: %v", when, err)
			}
		}
		repeat(one, "while it waits")
		one.expect(a, "1", "2")
		repeat(one, "after its delivery")
		one.restart()
		repeat(one, "after a restart")
		two.reopen(OpenRequest{})
		two.mergeFrom(one)
		repeat(two, "after a move")
	})
}

func TestPagesMergeInAnyOrder(t *testing.T) {
	withTwoNodes(t, func(_ *testing.T, one, two *rig) {
		var c receiver
		a := one.connect(OpenRequest{})
		one.offer(1, 2, 3, 4, 5, 6, 7, 8, 9)
		c.take(one, a, 4)
		two.reopen(OpenRequest{})
		two.offer(10, 9, 1)
		pages := one.export(2)
		two.merge(pages[2], pages[1])
		two.restart()
		two.merge(pages...)
		a = two.connect(OpenRequest{})
		c.take(two, a, 99)
		two.merge(pages...)
		two.expect(a)
		two.same(numberRange(1, 10), c.got)
	})
}

func TestPageKeepsEqualTimesTogether(t *testing.T) {
	withTwoNodes(t, func(_ *testing.T, one, two *rig) {
		one.reopen(OpenRequest{})
		twin := offerOf(2)
		twin.Ticket = ticket.Ticket{ID: ticket.ID{Run: 3, Time: offerOf(1).Ticket.Time}}
		one.offer(1, 3)
		one.must(one.enqueue(twin))
		two.reopen(OpenRequest{})
		two.merge(one.export(1)...)
		two.expect(two.connect(OpenRequest{}), "1", "2", "3")
	})
}

// One empty page says that a long queue was delivered elsewhere.
func TestPageDeletesMoreEntriesThanOneTransaction(t *testing.T) {
	withTwoNodes(t, func(_ *testing.T, one, _ *rig) {
		const n = PageEntries + 10
		one.m.pageSize = defaultPageSize
		one.reopen(OpenRequest{})
		one.m.cfg.Txns.Do(func(tx *txn.Tx) {
			for i := range n {
				one.must(one.m.Enqueue(tx, new(Place), sid, new(offerOf(i+1))))
			}
		})
		done := ticket.Span{Until: offerOf(n - 1).Ticket.Time}
		one.merge(Page{Span: done, Seen: ticket.Set{{Run: 2, Spans: ticket.Spans{done}}}})
		one.expect(one.connect(OpenRequest{}), strconv.Itoa(n))
	})
}

func TestExportedQueueIsDeletedOnlyUnchanged(t *testing.T) {
	r, _ := newCopiedRig(t)
	_, k := r.attach(unlimited())
	r.offer(1)
	never := func() bool { return false }
	if _, err := r.m.Export(t.Context(), sid, 0, 9, never); !errors.Is(err, ErrNotOwner) || len(k.closed) > 0 {
		t.Errorf("a former owner asks: %v", err)
	}
	page := r.export(9)[0]
	if offer, merge := r.enqueue(offerOf(2)), r.m.Merge(t.Context(), sid, page); offer == nil || merge == nil || len(k.closed) == 0 {
		t.Errorf("after the first page: offer %v, merge %v, %d connections closed", offer, merge, len(k.closed))
	}
	for name, thaw := range map[string]func(){"restart": r.restart, "return": func() { r.reopen(OpenRequest{}) }} {
		old := r.export(9)[0].Token
		thaw()
		without := r.m.DeleteExported(sid, 0, alwaysTheirs)
		page = r.export(9)[0]
		if err := r.m.DeleteExported(sid, old, alwaysTheirs); !errors.Is(err, ErrChanged) || !errors.Is(without, ErrChanged) {
			t.Fatalf("after a %s: %v with the old token, %v without one", name, err, without)
		}
	}
	if r.m.DeleteExported(sid, page.Token, never) == nil || r.m.DeleteMoved(sid, never) {
		t.Error("a former owner has deleted the queue")
	}
	r.must(r.m.DeleteExported(sid, page.Token, alwaysTheirs))
	if r.restart(); r.m.HasQueue(sid) || r.metric("queue_message_unhandled") != 0 {
		t.Error("the queue is left, or its message counts as lost")
	}
}

func TestExportAndMergeFailUntilTheyAreDurable(t *testing.T) {
	one, source := newCopiedRig(t)
	two, owner := newCopiedRig(t)
	one.reopen(OpenRequest{})
	two.reopen(OpenRequest{})
	one.offer(1)
	page := one.export(9)[0]
	source.Fails.Store(true)
	owner.Fails.Store(true)
	_, err := one.m.Export(t.Context(), sid, 0, 9, alwaysTheirs)
	if first, second := two.m.Merge(t.Context(), sid, page), two.m.Merge(t.Context(), sid, page); err == nil || first == nil || second == nil {
		t.Errorf("export: %v, merge: %v, its repetition: %v", err, first, second)
	}
	owner.Fails.Store(false)
	if two.merge(page); two.m.Waiting() != 1 {
		t.Errorf("%d messages wait", two.m.Waiting())
	}
}

// The missing node has owned the session until the registration with the stamp 20.
func TestEntriesInDoubtWaitForTheMissingSource(t *testing.T) {
	tenure := func(stamp uint64) OpenRequest { return OpenRequest{SourcesUntil: 20, Stamp: stamp, WillFetch: true} }
	offerInDoubt := func(r *rig) {
		for n := range 2 {
			d := offerOf(n + 1)
			d.Stamp = 10
			r.must(r.enqueue(d))
		}
	}
	for name, prepare := range map[string]func(*rig){
		"offered to a former owner":   func(r *rig) { r.reopen(tenure(20)); offerInDoubt(r) },
		"offered after a restart":     func(r *rig) { r.reopen(tenure(20)); r.restart(); offerInDoubt(r) },
		"offered before a restart":    func(r *rig) { r.reopen(tenure(20)); offerInDoubt(r); r.restart() },
		"left from an earlier tenure": func(r *rig) { r.reopen(OpenRequest{Stamp: 5}); r.offer(1, 2) },
	} {
		t.Run(name, func(t *testing.T) {
			withTwoNodes(t, func(_ *testing.T, missing, owner *rig) {
				a := missing.connect(OpenRequest{Stamp: 10})
				missing.offer(1)
				missing.expect(a, "1")
				prepare(owner)
				owner.reopen(tenure(30))
				owner.offer(3)
				a = owner.connect(tenure(40))
				owner.expect(a, "3")
				owner.mergeFrom(missing)
				owner.m.SetMissing(sid, 0, alwaysTheirs)
				owner.expect(a, "2")
			})
		})
	}
}

// An entry carries its stamp, so neither a restart nor a move puts it in doubt.
func TestEntryOfALaterTenureIsNeverInDoubt(t *testing.T) {
	withTwoNodes(t, func(_ *testing.T, one, two *rig) {
		one.reopen(OpenRequest{Stamp: 5})
		one.offer(1)
		one.reopen(OpenRequest{SourcesUntil: 20, Stamp: 20, IsReturning: true})
		one.offer(2)
		one.restart()
		q := two.reopen(OpenRequest{SourcesUntil: 30, Stamp: 30, WillFetch: true})
		two.mergeFrom(one)
		two.m.SetMissing(sid, 20, alwaysTheirs)
		a, err := q.Attach(newConsumer())
		two.must(err)
		two.expect(a, "2")
	})
}

func TestFurtherConnectionGetsEntriesInDoubtInTheEnd(t *testing.T) {
	withTwoNodes(t, func(_ *testing.T, r, _ *rig) {
		r.mode = Fanout
		a, b := r.connect(OpenRequest{SourcesUntil: 20, Stamp: 20, WillFetch: true}), r.connect(OpenRequest{SourcesUntil: 20, Stamp: 20, WillFetch: true})
		d := offerOf(1)
		d.Stamp = 10
		r.must(r.enqueue(d))
		r.m.SetMissing(sid, 0, alwaysTheirs)
		r.expect(a, "1")
		r.expect(b, "1")
	})
}

func TestInboundIdentifiersOfTheLatestConnectionWin(t *testing.T) {
	withTwoNodes(t, func(t *testing.T, one, two *rig) {
		one.receive(one.connect(OpenRequest{Stamp: 10}), 7)
		two.receive(two.connect(OpenRequest{Stamp: 20}), 8)
		older, newer := one.export(9), two.export(9)
		for r, pages := range map[*rig][]Page{one: newer, two: older} {
			r.reopen(OpenRequest{Stamp: 30})
			r.merge(pages...)
			r.restart()
			if ids, err := r.m.Get(sid).InboundIDs(); !slices.Equal(ids, []uint16{8}) {
				t.Errorf("identifiers %v, %v", ids, err)
			}
		}
	})
}

// The client has left this connection unnoticed, and has sent its PUBREL to the other side of a split brain.
func TestMergeDoubtsTheIdentifiersOfAnOpenConnection(t *testing.T) {
	withTwoNodes(t, func(t *testing.T, one, two *rig) {
		one.receive(one.connect(OpenRequest{Stamp: 10}), 7)
		two.connect(OpenRequest{Stamp: 20})
		one.mergeFrom(two)
		if _, state := one.receive(one.connect(OpenRequest{Stamp: 30}), 7); state != InboundNew {
			t.Errorf("a PUBLISH without DUP has the state %d", state)
		}
	})
}

// The client has left this connection unnoticed, and has published on the other side of a split brain.
func TestOpenConnectionKeepsTheIdentifiersOfALaterOne(t *testing.T) {
	const here, there = 11, 13 // the contents of the messages
	send := func(a *Attachment, p Incoming) (message.ID, InboundState) {
		return a.ReceivePublish(p, func() message.ID { return message.ID{Origin: message.NodeID(p.Sum), Sequence: uint64(p.PacketID)} }, nil)
	}
	publish := func(r *rig, a *Attachment, sum uint32, pids ...uint16) {
		for _, pid := range pids {
			id, _ := send(a, Incoming{PacketID: pid, Sum: sum})
			r.must(r.storeInbound(a, pid, id))
			a.q.FinishRouting(pid, id, RoutingResult{})
		}
	}
	for name, tc := range map[string]struct {
		otherStamp uint64
		restarts   bool
		packet     Incoming
		want       InboundState
	}{
		"resent":                   {20, false, Incoming{PacketID: 3, Dup: true, Sum: there}, InboundResumed},
		"resent after a restart":   {20, true, Incoming{PacketID: 3, Dup: true, Sum: there}, InboundResumed},
		"used on both sides":       {20, true, Incoming{PacketID: 2, Dup: true, Sum: there}, InboundResumed},
		"used only here":           {20, true, Incoming{PacketID: 1, Dup: true, Sum: here}, InboundResumed},
		"still being routed here":  {20, false, Incoming{PacketID: 4, Dup: true, Sum: here}, InboundRouting},
		"no DUP flag":              {20, false, Incoming{PacketID: 3, Sum: there}, InboundNew},
		"of an earlier connection": {5, false, Incoming{PacketID: 3, Dup: true, Sum: there}, InboundNew},
		"of the same connection":   {10, false, Incoming{PacketID: 3, Dup: true, Sum: there}, InboundNew},
	} {
		t.Run(name, func(t *testing.T) {
			withTwoNodes(t, func(t *testing.T, one, two *rig) {
				open := one.connect(OpenRequest{Stamp: 10})
				publish(one, open, here, 1, 2)
				send(open, Incoming{PacketID: 4, Sum: here})
				publish(two, two.connect(OpenRequest{Stamp: tc.otherStamp}), there, 2, 3, 4)
				one.mergeFrom(two)
				if tc.restarts {
					one.restart()
				}
				if _, got := send(one.connect(OpenRequest{Stamp: 30}), tc.packet); got != tc.want {
					t.Errorf("the PUBLISH has the state %d, want %d", got, tc.want)
				}
			})
		})
	}
}

// The client would ignore the next message with an identifier that it still holds.
func TestSplitBrainReleasesTheIdentifierOfTheLoser(t *testing.T) {
	withTwoNodes(t, func(t *testing.T, one, two *rig) {
		var c receiver
		a, b := one.connect(OpenRequest{}), two.connect(OpenRequest{UpperHalf: true})
		one.offer(1)
		two.offer(1)
		c.take(one, a, 1)
		c.take(two, b, 99)
		page := one.export(9)[0]
		page.IsSplitBrain = true
		two.merge(page, page)
		if c.take(two, b, 99); len(c.ids) > 0 || len(c.got) != 2 || b.q.Waiting() > 0 {
			t.Errorf("the client has %+v, and %d entries wait", c, b.q.Waiting())
		}
	})
}

// The new owner gets a waiting version from an outbox, and drops it before it learns that the client has the message.
func TestDroppedVersionReleasesTheIdentifier(t *testing.T) {
	for name, c := range map[string]struct {
		o            Options
		expires      bool
		before, then []int // further offers, before and after the waiting version
	}{
		"fifo":    {o: Options{MaxOffline: 1}, before: []int{2}},
		"lifo":    {o: Options{MaxOffline: 1, LIFO: true}, then: []int{2}},
		"expired": {o: Options{MaxOffline: -1}, expires: true},
	} {
		for _, returns := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", returns=", returns), func(t *testing.T) {
				withTwoNodes(t, func(t *testing.T, one, two *rig) {
					d := offerOf(1)
					if c.expires {
						d.Message.Expires = time.Now().Add(time.Minute).UnixMilli()
					}
					var client receiver
					a := one.connect(OpenRequest{})
					one.must(one.enqueue(d))
					client.take(one, a, 1)
					time.Sleep(time.Hour)

					two.open(c.o, true)
					two.offer(c.before...)
					_ = two.enqueue(d)
					two.offer(c.then...)
					owner, source := two, one
					if two.restart(); returns {
						owner, source = one, two
					}
					owner.open(c.o, true)
					owner.mergeFrom(source)
					for owner.seq = 10; owner.seq < 14; { // the release becomes the oldest entry of a full queue
						_, _ = owner.deliver(2)
					}
					if client.take(owner, owner.connect(OpenRequest{}), 99); len(client.ids) > 0 || slices.Contains(client.got[1:], "1") {
						t.Errorf("the client has %+v", client)
					}
				})
			})
		}
	}
}

// A former owner returns with a message that the client has completed meanwhile.
func TestOutdatedVersionNeedsNoRelease(t *testing.T) {
	withTwoNodes(t, func(t *testing.T, one, two *rig) {
		var c receiver
		a := one.connect(OpenRequest{})
		one.offer(1)
		c.take(one, a, 1)
		two.reopen(OpenRequest{})
		two.mergeFrom(one)
		b := two.connect(OpenRequest{})
		c.take(two, b, 99)
		two.mergeFrom(one)
		if out := pullAfterDisk(b); len(out) > 0 {
			t.Errorf("the client gets %+v", out)
		}
	})
}

func TestLateMergeIntoALIFOQueue(t *testing.T) {
	withTwoNodes(t, func(_ *testing.T, one, two *rig) {
		one.reopen(OpenRequest{})
		one.offer(1, 3, 5)
		a, _ := two.attach(Options{MaxOnline: -1, MaxInflight: 1, LIFO: true})
		two.offer(2, 4)
		two.mergeFrom(one)
		two.expect(a, "5", "4", "3", "2", "1")
	})
}

// A client may acknowledge a packet of its former connection before the broker has repeated it.
func TestReturningSessionKnowsItsMessagesInFlight(t *testing.T) {
	withTwoNodes(t, func(_ *testing.T, one, two *rig) {
		one.connect(OpenRequest{})
		b := two.connect(OpenRequest{})
		two.offer(1)
		sent := pullAfterDisk(b)[0]
		q := one.reopen(OpenRequest{IsReturning: true})
		one.mergeFrom(two)
		a, err := q.Attach(newConsumer())
		one.must(err)
		one.must(a.Pubrec(sent.PacketID, packet.Success))
		one.expect(a)
	})
}

func TestReaderSeesChangesThatAreNotWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, replica := newCopiedRig(t)
		a, k := r.attach(Options{MaxOnline: -1, MaxInflight: 1})
		defer replica.Stall()()
		for range 30 {
			r.seq++
			r.m.Deliver(sid, Delivery{Message: r.message(1), QoS: 1}, func(error) {})
		}
		r.same(numberRange(1, 30), r.drain(a, k, 30))
	})
}

func TestLedgerForgetsOnlyRunsWithoutEntries(t *testing.T) {
	withTwoNodes(t, func(t *testing.T, r, _ *rig) {
		r.reopen(OpenRequest{})
		const runs = keptRuns + 5
		for n := 1; n <= runs; n++ {
			d := offerOf(n)
			d.Ticket.Run = ticket.Run(n)
			r.must(r.enqueue(d))
		}
		for _, want := range []int{runs, keptRuns} {
			r.restart()
			if got := len(r.export(runs)[0].Seen); got != want {
				t.Errorf("%d runs are known, want %d", got, want)
			}
			new(receiver).take(r, r.connect(OpenRequest{}), math.MaxInt)
		}
	})
}

// A session moves between three real queues, while nodes lose their power, sources miss their deletion, and offers are repeated.
func TestJourney(t *testing.T) {
	for seed := range uint64(10) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { runJourney(t, seed) }) })
	}
}

func runJourney(t *testing.T, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 0))
	var nodes [3]*rig
	for i := range nodes {
		nodes[i] = &rig{t: t, headPage: 1 + random.IntN(4), fs: vfs.NewCrashableMem()}
		nodes[i].start()
		defer nodes[i].stop()
	}
	var c receiver
	offered := 0
	for step := 25; step >= 0; step-- {
		owner := nodes[random.IntN(3)]
		q := owner.reopen(OpenRequest{SourcesUntil: 20, Stamp: 20, WillFetch: true, IsReturning: true})
		offer := func(n int) {
			if err := owner.enqueue(offerOf(n)); !errors.Is(err, ErrRepeated) {
				owner.must(err)
			}
		}
		offered++
		offer(1 + random.IntN(offered))
		offer(offered)
		for _, source := range nodes {
			if source == owner {
				continue
			}
			pages := source.export(1 + random.IntN(3))
			random.Shuffle(len(pages), func(i, k int) { pages[i], pages[k] = pages[k], pages[i] })
			if owner.merge(pages...); random.IntN(3) == 0 {
				source.must(source.m.DeleteExported(sid, pages[0].Token, alwaysTheirs))
			}
		}
		owner.m.SetMissing(sid, 0, alwaysTheirs)
		a, err := q.Attach(newConsumer())
		owner.must(err)
		for range random.IntN(2) {
			offered++
			offer(offered)
		}
		if step == 0 {
			c.take(owner, a, math.MaxInt)
			if i := q.Info(); i.Pending+i.Inflight+len(c.ids) > 0 {
				t.Errorf("left: %+v, and %v on the client", i, c.ids)
			}
		}
		if c.take(owner, a, random.IntN(8)); random.IntN(4) == 0 {
			nodes[random.IntN(3)].crash()
		}
	}
	nodes[0].same(numberRange(1, offered), c.got)
}

// crash restarts the node with the data that it has synced.
func (r *rig) crash() {
	synctest.Wait()
	left := r.fs.(*vfs.MemFS).CrashClone(vfs.CrashCloneCfg{})
	r.stop()
	r.fs = left
	r.start()
}

// The client has given up before CONNACK, so it has released none of the identifiers that the missing owner has.
func TestSilentConnectionKeepsTheIdentifiersOfAMissingOwner(t *testing.T) {
	withTwoNodes(t, func(t *testing.T, one, two *rig) {
		one.receive(one.connect(OpenRequest{Stamp: 10}), 7)
		two.connect(OpenRequest{Stamp: 20, SourcesUntil: 20, WillFetch: true})
		two.mergeFrom(one)
		if _, state := two.receive(two.connect(OpenRequest{Stamp: 30}), 7); state != InboundResumed {
			t.Errorf("the repeated PUBLISH has the state %d", state)
		}
	})
}

func TestPubrelOutdatesTheIdentifiersOfAMissingOwner(t *testing.T) {
	withTwoNodes(t, func(t *testing.T, one, two *rig) {
		one.receive(one.connect(OpenRequest{Stamp: 10}), 7)
		two.connect(OpenRequest{Stamp: 20, SourcesUntil: 20, WillFetch: true}).Pubrel(7, wake.Waker{}, func(error, wake.Waker) {})
		two.restart()
		two.mergeFrom(one)
		if ids, err := two.m.Get(sid).InboundIDs(); len(ids) > 0 || err != nil {
			t.Errorf("identifiers %v, %v", ids, err)
		}
	})
}

// An owner that is not known yet can have only the message from before the restart. A newer one of its topic waits behind it.
func TestNewMessageWaitsOnlyBehindADoubtAfterARestart(t *testing.T) {
	withTwoNodes(t, func(t *testing.T, r, _ *rig) {
		r.reopen(OpenRequest{})
		r.offer(1)
		r.restart()
		r.offer(2)
		a := r.connect(OpenRequest{MayHaveSources: true})
		r.expect(a)
		if restored, moved := r.m.CountHeldMessages(); restored != 2 || moved != 0 {
			t.Errorf("%d and %d messages are held", restored, moved)
		}
		if n, err := r.m.Purge(t.Context(), sid); n != 2 || err != nil {
			t.Fatalf("purged %d messages: %v", n, err)
		}
		r.offer(3)
		r.expect(a, "3")
	})
}

// The node that merges the message in flight may not be the process, or the node, that has purged the waiting version.
func TestPurgedVersionReleasesTheIdentifier(t *testing.T) {
	for _, then := range []string{"merge", "restart", "return"} {
		t.Run(then, func(t *testing.T) {
			withTwoNodes(t, func(t *testing.T, one, two *rig) {
				var client receiver
				a := one.connect(OpenRequest{Stamp: 10})
				one.offer(1)
				client.take(one, a, 1)

				tenure := OpenRequest{SourcesUntil: 20, Stamp: 20}
				two.reopen(tenure)
				two.offer(1)
				_, err := two.m.Purge(t.Context(), sid)
				two.must(err)
				owner, source := two, one
				if then != "merge" {
					two.restart()
				}
				if then == "return" {
					owner, source = one, two
				}
				owner.reopen(tenure)
				owner.mergeFrom(source)
				if client.take(owner, owner.connect(tenure), 99); len(client.ids) > 0 {
					t.Errorf("the client has %+v", client)
				}
			})
		})
	}
}

// An outdated replica makes the queue complete, but lacks the identifier. A CONNECT that the client has given up must not confirm that.
func TestSilentConnectionKeepsTheIdentifiersThatAReplicaLacks(t *testing.T) {
	withTwoNodes(t, func(t *testing.T, one, two *rig) {
		a := one.connect(OpenRequest{Stamp: 10})
		one.receive(a, 7)
		detachDurable(two.connect(OpenRequest{Stamp: 20}))
		two.mergeFrom(one)
		if _, state := two.receive(two.connect(OpenRequest{Stamp: 30}), 7); state != InboundResumed {
			t.Errorf("the repeated PUBLISH has the state %d", state)
		}
	})
}

func TestMergeKeepsAJobBound(t *testing.T) {
	withTwoNodes(t, func(t *testing.T, one, two *rig) {
		for _, r := range []*rig{one, two} {
			d := offerOf(1)
			d.Group, d.Filter, d.Job.Since = "g", "t", 1
			r.reopen(OpenRequest{})
			r.must(r.enqueue(d))
		}
		a := one.connect(OpenRequest{})
		one.same([]string{"1"}, payloadsOf(pullAfterDisk(a)))
		detachDurable(a)
		one.must(a.q.BeginReset())
		two.mergeFrom(one)
		g := &fakeGroups{finished: map[fate.Action][]string{}}
		two.m.SetGroups(g)
		if two.m.Delete(sid); len(g.finished[fate.Bury]) != 1 {
			t.Errorf("the outcome is %v", g.finished)
		}
	})
}

func TestDropsInARecordOfFormat3CountAsLosses(t *testing.T) {
	withTwoNodes(t, func(t *testing.T, r, _ *rig) {
		if !r.m.newStoredQueue(&message.SessionRecord{ID: sid, Dropped: 1}).Info().HasDiverged {
			t.Error("a merge would not release the packet identifier of the dropped message")
		}
	})
}

func TestSplitBrainOutlastsARestartAndAMove(t *testing.T) {
	for name, record := range map[string]func(*rig){
		"found by the owner": func(r *rig) { r.m.RecordSplitBrain(sid) },
		"shown by a page":    func(r *rig) { r.merge(Page{IsSplitBrain: true}) },
	} {
		t.Run(name, func(t *testing.T) {
			withTwoNodes(t, func(t *testing.T, one, two *rig) {
				one.reopen(OpenRequest{})
				record(one)
				one.restart()
				q := two.reopen(OpenRequest{})
				two.mergeFrom(one)
				if !q.Info().HasDiverged {
					t.Error("a merge with a third store would not release the packet identifiers of the losers")
				}
			})
		})
	}
}
