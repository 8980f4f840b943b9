package check

import (
	"fmt"
	"slices"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// checkReleases reports each QoS 2 exchange that never got its PUBREL. The client would lose a message when the
// packet identifiers wrap, which takes more messages than a run has. The identifier of an unconfirmed dead letter stays reserved on
// purpose, because a PUBREL would make some clients do the job.
func (k *checker) checkReleases(s *record.Subscriber) {
	for _, r := range s.Receipts {
		if r.Unreleased && !k.hasUnconfirmedLetter(s, r.Payload) {
			k.judge(findExcuses(k, arrival{r, s}, k.rules.unreleased), record.Finding{
				Kind: record.KindUnreleased, Text: fmt.Sprintf("%s has no PUBREL for %s", s.ID, r.Payload),
				Payloads: []string{r.Payload}, Clients: []string{s.ID},
			})
		}
	}
}

// wasOpenOnLostDisk reports whether every record of an exchange was destroyed.
func (k *checker) wasOpenOnLostDisk(a arrival) bool {
	return slices.ContainsFunc(append(k.listRecords(&a.by.Client, sent, a.At), a.asStep()), k.isDestroyed)
}

// reset is a connection on which a durable client found no session.
type reset struct {
	record.Connection
	client *record.Client
}

func (k *checker) checkResets(client *record.Client) {
	for _, c := range client.Connections {
		if c.Reset && !k.mayHaveExpired(client, c) {
			k.judge(findExcuses(k, reset{c, client}, k.rules.reset), record.Finding{
				Kind: record.KindSession, Text: fmt.Sprintf("the session of %s was missing at %.3f", client.ID, c.Accepted.Seconds()),
				Payloads: []string{"the session is gone"}, Clients: []string{client.ID},
			})
		}
	}
}

// wasResetAnnounced requires that the cluster decided on a reset of this session, because former owners were out of reach.
func (k *checker) wasResetAnnounced(r reset) bool {
	var since record.Time // the last connection that found the session
	for _, c := range r.client.Connections {
		if c.Accepted < r.From && !c.Reset {
			since = c.From
		}
	}
	return slices.ContainsFunc(k.placements[r.client.ID], func(p placement) bool {
		isMissing := func(n string) bool {
			return k.skipsSources() || k.areApart(n, p.Owner, p.At-transit, p.At) || k.hasSuffered(record.Removed, n, 0, p.At)
		}
		return p.Overlaps(since, r.Accepted) && p.Forgotten != 0 && slices.ContainsFunc(p.Sources, isMissing)
	})
}

// staleValue is a retained message, or nil, that is older than the last acknowledged one.
type staleValue struct{ value, last *record.Message }

// checkRetained relies on each publisher having one retained topic of its own.
func (k *checker) checkRetained(p *record.Publisher) {
	var v staleValue
	for _, m := range slices.Backward(p.Messages) {
		if m.Retain && k.Retained[m.Topic] == m.Payload {
			v.value = m
			break
		}
		if m.Retain && v.last == nil && m.Acknowledged != record.Never {
			v.last = m
		}
	}
	if v.last != nil {
		k.judge(findExcuses(k, v, k.rules.retained), record.Finding{
			Kind: record.KindRetained, Text: fmt.Sprintf("%q is retained, but %s was acknowledged later", k.Retained[v.last.Topic], v.last.Payload),
			Payloads: []string{v.last.Topic}, Clients: []string{p.ID},
		})
	}
}

func (k *checker) wasRetainedInLostMetadata(v staleValue) bool {
	return k.hasLostMetadata(v.last.Last().Node, v.last.Acknowledged)
}
