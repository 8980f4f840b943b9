package check

import (
	"cmp"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// This file has the checks that only strict runs must pass.

// relapse is an old value with which a consumer has ended. later is the last acknowledged value.
type relapse struct {
	swap
	final arrival
}

// isRepeat reports whether the old value had been processed before.
func (r relapse) isRepeat() bool {
	return slices.ContainsFunc(r.copies, func(a arrival) bool { return !a.HasFailed && a.isBefore(r.final) })
}

// checkLastValues checks the value of each publisher and topic that an audience has processed last. Unlike checkOrder, it counts
// repeats, and compares the members of a group with each other.
func (k *checker) checkLastValues(deliveries []delivery) {
	if !k.IsStrict {
		return
	}
	for _, values := range k.listSeries(deliveries) {
		var final arrival
		var processed, acknowledged int
		for i, d := range values {
			if d.Acknowledged != record.Never {
				acknowledged = i
			}
			for _, a := range d.copies {
				if !a.HasFailed && (final.by == nil || !a.isBefore(final)) {
					final, processed = a, i
				}
			}
		}
		if processed < acknowledged {
			r := relapse{swap{values[processed], values[acknowledged]}, final}
			f := r.describe(record.KindLastValue, "%v ends with %s instead of %s", r.to, r.Payload, r.later.Payload)
			f.Payloads = append(f.Payloads, r.later.Payload)
			k.judge(findExcuses(k, r, k.rules.lastValue), f)
		}
	}
}

// listSeries returns the processed messages of each publisher, topic and QoS. checkLoss reports those that were not processed.
func (k *checker) listSeries(deliveries []delivery) (series [][]delivery) {
	for _, d := range deliveries {
		if !d.isDone() || d.Delay > 0 || d.to.isGroup() && !k.ordersTopics(d.to) {
			continue
		}
		i := slices.IndexFunc(series, func(s []delivery) bool { return s[0].from == d.from && s[0].Topic == d.Topic && s[0].QoS == d.QoS })
		if i < 0 {
			i, series = len(series), append(series, nil)
		}
		series[i] = append(series[i], d)
	}
	return series
}

func (a arrival) isBefore(b arrival) bool {
	if a.by == b.by {
		return a.Position < b.Position
	}
	return a.At < b.At
}

// A takeover may pause all publishers for takeoverTime, and for takeoverCommits commits of a slow voter.
const (
	takeoverTime    = 15 * time.Second
	takeoverCommits = 10
)

// checkService reports each long time without any acknowledgement. The publishers of a strict run never pause before LoadEnd.
// With small disks, they also wait for the consumers.
func (k *checker) checkService() {
	if !k.IsStrict || k.HasSmallDisks {
		return
	}
	var all []delivery
	for _, p := range k.Publishers {
		for _, m := range p.Messages {
			if m.Acknowledged != record.Never {
				all = append(all, delivery{Message: m, from: p})
			}
		}
	}
	slices.SortStableFunc(all, func(a, b delivery) int { return cmp.Compare(a.Acknowledged, b.Acknowledged) })
	for i := 1; i < len(all); i++ {
		from, to := all[i-1].Acknowledged, min(all[i].Acknowledged, cmp.Or(k.LoadEnd, record.Never))
		for _, f := range k.Faults {
			if f.Kind == record.PowerCut && f.Overlaps(from, to) {
				from = f.To
			}
		}
		if to-from > takeoverTime+takeoverCommits*k.SlowCommit {
			k.judge(nil, all[i].describe(record.KindStalled, "no message was acknowledged from %.3f to %.3f", from.Seconds(), to.Seconds()))
		}
	}
}
