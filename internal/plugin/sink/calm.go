package sink

import "time"

// RepeatTime is the time within which a stored job comes again if it does so at all, provided that all nodes are up and the sink works. A
// repeat follows a crash or a cut, and precedes the waiting jobs.
const RepeatTime = time.Hour

const calmCheckInterval = time.Minute

// calmPeriod is the time for which that condition has held. A node that is down may bring back a job after any time.
type calmPeriod struct{ began, checked time.Time }

func newCalmPeriod() calmPeriod { return calmPeriod{began: time.Now(), checked: time.Now()} }

func (p *calmPeriod) recordCheck(isCalm bool) {
	now := time.Now()
	if hasMissedChecks := now.Sub(p.checked) > 3*calmCheckInterval; hasMissedChecks || !isCalm {
		p.began = now
	}
	p.checked = now
}

func (p *calmPeriod) isLong() bool { return p.checked.Sub(p.began) >= RepeatTime }
