package authfile

import (
	"crypto/sha256"
	"time"
)

// Many scripts empty a file, and then add each entry again. So a version that takes access away applies only at the end of a reload
// interval, once the file has been unchanged for some time, or when an operator asks for it. Any other version applies at once.

// settleTime is longer than the pauses of such a script.
const settleTime = 5 * time.Second

// occasion is the reason for reading a file.
type occasion byte

const (
	operatorsWord occasion = iota
	endOfInterval
	changeOfFile
)

// sighting is the time at which some content was first read.
type sighting struct {
	sum [sha256.Size]byte
	at  time.Time
}

// onFileChanged does nothing if the operator has turned reloading off, as in VerneMQ.
func (f *file[T]) onFileChanged() {
	if f.reloadInterval() > 0 {
		_ = f.loadAt(changeOfFile) // logged, and shown by the gauge
	}
}

func (p *Passwd) onFileChanged() { p.file.onFileChanged() }

func (a *ACL) onFileChanged() { a.file.onFileChanged() }

// mustPostpone reports whether a valid version does not apply yet. The caller has locked f.mu.
func (f *file[T]) mustPostpone(next *T, sum [sha256.Size]byte, why occasion) bool {
	current := f.good.Load()
	if why == operatorsWord || current == nil || any(next).(interface{ keepsAccess(*T) bool }).keepsAccess(current) {
		return false
	}
	if f.seen.at.IsZero() {
		f.log.Info("the changed file takes access away, so it applies at a later reload, once it is no longer being written",
			"plugin", f.plugin, "file", f.path)
	}
	if f.seen.sum != sum {
		f.seen = sighting{sum, time.Now()}
	}
	return why != endOfInterval || time.Since(f.seen.at) < settleTime
}

// keepsAccess reports whether no user is missing. A new password is no sign of an unfinished file.
func (u *users) keepsAccess(former *users) bool {
	for name := range former.byName {
		if u.byName[name] == nil {
			return false
		}
	}
	return true
}

// keepsAccess reports whether the only difference is further lines that allow something. A missing deny line is a sign of an unfinished
// file too.
func (r *rules) keepsAccess(former *rules) bool {
	current, before := r.collectEffects(), former.collectEffects()
	for e := range before {
		if !current[e] {
			return false
		}
	}
	for e := range current {
		if e.denies && !before[e] {
			return false
		}
	}
	return true
}

// effect is what a line allows or denies for one operation.
type effect struct {
	user, filter               string
	isWrite, isPattern, denies bool
}

func (r *rules) collectEffects() map[effect]bool {
	effects := map[effect]bool{}
	for _, l := range r.lines {
		if l.Read {
			effects[effect{l.User, l.Filter, false, l.IsPattern, l.Deny}] = true
		}
		if l.Write {
			effects[effect{l.User, l.Filter, true, l.IsPattern, l.Deny}] = true
		}
	}
	return effects
}
