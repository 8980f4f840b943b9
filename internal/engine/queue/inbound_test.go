package queue

import "testing"

func TestDoubtfulIdentifier(t *testing.T) {
	for name, tc := range map[string]struct {
		record        inboundMessage
		dup, isReused bool
	}{
		"a repetition":              {inboundMessage{isDoubtful: true, sum: 1}, true, false},
		"other content":             {inboundMessage{isDoubtful: true, sum: 3}, true, true},
		"no DUP flag":               {inboundMessage{isDoubtful: true, sum: 1}, false, true},
		"content that is not known": {inboundMessage{isDoubtful: true}, true, false},
		"no netsplit":               {inboundMessage{sum: 3}, false, false}, // [MQTT-4.3.3-10]
	} {
		var in inbound
		in.byID.set(7, &tc.record)
		if _, isReused := in.removeIfReused(Incoming{PacketID: 7, Dup: tc.dup}, 1); isReused != tc.isReused || isReused != (in.len() == 0) {
			t.Errorf("%s: reused is %v, and %d records are left", name, isReused, in.len())
		}
	}
}

func TestPubrelFailsUntilItIsStored(t *testing.T) {
	r, _ := newCopiedRig(t)
	a, _ := r.attach(unlimited())
	r.receive(a, 7)
	release := func() error {
		done := make(chan error, 1)
		a.Pubrel(7, func(_ bool, err error) { done <- err })
		return <-done
	}
	r.store.SetLog(&stoppedReplica{})
	if first, second := release(), release(); first == nil || second == nil {
		t.Errorf("without a store, PUBREL ends with %v, and its repetition with %v", first, second)
	}
	r.store.SetLog(nil)
	r.must(release())
	if _, state := r.receive(a, 7); state != InboundNew {
		t.Errorf("the next message with the identifier has the state %v", state)
	}
}
