package trace

import (
	"fmt"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/observe/tap"
)

// followUpDelay is how long the record of a loss or an arrival waits, so that it is usually shown after that of its message. A message
// is reported only when all its destinations have answered.
const followUpDelay = 100 * time.Millisecond

// onRecord implements tap.Watch.Report. Losses have a rate of their own, and never end the trace, because one message can be lost
// for any number of clients.
func (r *run) onRecord(record *tap.Record) {
	isLoss, now := record.Fate == tap.Lost, time.Now()
	switch {
	case isLoss && !r.losses.admit(now, &r.o):
		r.omittedLosses.Add(1)
	case !isLoss && !r.rate.admit(now, &r.o):
		r.end(ErrRate)
	default:
		r.put(Event{At: record.At, Message: record})
	}
}

// gatherRecords returns first and the events that wait behind it, or arrive while first has to wait.
func (r *run) gatherRecords(first Event) []Event {
	events := []Event{first}
	if fate := first.Message.Fate; fate == tap.Lost || fate == tap.Arrived || fate == tap.Answered {
		due := time.After(time.Until(first.At.Add(followUpDelay)))
		for isWaiting := true; isWaiting && len(events) < pending; {
			select {
			case e := <-r.events:
				events = append(events, e)
			case <-due:
				isWaiting = false
			}
		}
	}
	for range len(r.events) {
		events = append(events, <-r.events)
	}
	return events
}

// emitRecords emits first and the events behind it in the order of their times, and then the numbers of omitted losses and messages.
func (r *run) emitRecords(first Event, emit func(Event) error) error {
	events := r.gatherRecords(first)
	slices.SortStableFunc(events, func(a, b Event) int { return a.At.Compare(b.At) })
	if n := r.omittedLosses.Swap(0); n > 0 {
		events = append(events, Event{At: time.Now(), Text: fmt.Sprintf("%d losses were omitted because of the rate limit.", n)})
	}
	if n := r.dropped.Swap(0); n > 0 {
		events = append(events, Event{At: time.Now(), Text: fmt.Sprintf("%d messages were omitted because the trace was read too slowly.", n)})
	}
	for _, e := range events {
		if err := emit(e); err != nil {
			return err
		}
	}
	return nil
}
