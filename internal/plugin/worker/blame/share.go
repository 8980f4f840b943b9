package blame

import (
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
)

// This file keeps some topics from occupying the worker, above all if the target does not answer their messages.

const (
	// Bad topics together get one part in badShare of a worker's time, and may be ahead of that by badBurst.
	badShare = 20
	badBurst = time.Second
)

// Admit returns 0 if a message may be attempted now, and otherwise the time for which to postpone it.
func (j *Judge) Admit(m Message, now time.Time) (pause time.Duration) {
	if j.isHanging(m.Topic, now) {
		return roundPause(now.Sub(j.unanswered[m.Topic][0].began))
	}
	r := j.topics.find(m.Topic)
	if !j.isBadTopic(m.Topic) || r.verdict == Rejected { // a rejected message does not return
		return 0
	}
	ahead := max(j.badUntil.Sub(now), 0)
	if ahead > badBurst {
		return roundPause(now.Sub(r.since))
	}
	j.badUntil = now.Add(ahead + badShare*r.cost/time.Duration(j.parallel))
	return 0
}

// roundPause rounds up to a few lengths, because a group keeps one list of jobs for each length.
func roundPause(d time.Duration) time.Duration {
	pause := firstPause
	for pause < min(d, longestPause) {
		pause = backoff.Next(pause, firstPause, longestPause)
	}
	return pause
}

// Watch lets Admit notice that an attempt at a single message hangs, long before it times out. Only an attempt with a time limit may be
// watched, because further messages of its topic may have to wait for it.
func (j *Judge) Watch(a Attempt, m Message) { j.unanswered[m.Topic] = append(j.unanswered[m.Topic], a) }

// ForgetWatched is called if the running attempts will have no outcome.
func (j *Judge) ForgetWatched() { clear(j.unanswered) }

// endWatch also ends the watch of the earlier attempts after a success, because their topic works.
func (j *Judge) endWatch(a Attempt, topic string, v Verdict, now time.Time) {
	if v == Stored && j.isFarBehind(a) {
		j.slowTopics.put(topic, record{cost: now.Sub(a.began)})
	}
	rest := slices.DeleteFunc(j.unanswered[topic], func(other Attempt) bool { return other == a || v == Stored && other.number < a.number })
	if len(rest) == 0 {
		delete(j.unanswered, topic)
	} else {
		j.unanswered[topic] = rest
	}
}

// isFarBehind reports whether a whole round of later attempts has passed an attempt.
func (j *Judge) isFarBehind(a Attempt) bool {
	return j.progress.lastSuccess > a.number+uint64(j.parallel)
}

// isHanging reports whether a topic has several attempts without an answer, although it is not known to be that slow.
func (j *Judge) isHanging(topic string, now time.Time) bool {
	running := j.unanswered[topic]
	return len(running) > 1 && j.isFarBehind(running[0]) && now.Sub(running[0].began) > 2*j.slowTopics.find(topic).cost
}
