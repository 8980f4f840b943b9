// Package liveness answers whether another member is there. It has no locks, clock or I/O; peer.Port.StateOf gathers its input.
package liveness

// Signs are all that a node knows about a member.
type Signs struct {
	// HasLink: the link to the member is connected. IsAnswering: it has received something within the last two pings.
	HasLink, IsAnswering bool
	// IsHeard: the link from the member works.
	IsHeard bool
	// IsRefusing: the member's own host has reported the end of its process, and has refused all connections since.
	IsRefusing bool
	// HasAnnouncedStop: the member has done that since its link came up.
	HasAnnouncedStop bool
	// IsDeclaredDown: the metadata says that the member is down.
	IsDeclaredDown bool
}

// State is the conclusion from the Signs.
type State uint8

const (
	// Linked means that the member works with this node.
	Linked State = iota
	// Stopping means that it has a link, but takes no further work.
	Stopping
	// Silent means that it has stopped answering, and the link is about to time out.
	Silent
	// Returning means that it has a link again, but is still declared down.
	Returning

	// Connecting means that it is running, but only its link to this node works.
	Connecting
	// Unreachable means that it has lost its power, or is running behind a cut.
	Unreachable
	// Ended means that its process is known not to run.
	Ended

	// Reconnecting is Connecting after the member was declared down.
	Reconnecting
	// Down is Unreachable after the member was declared down.
	Down
	// Dead is Ended after the member was declared down.
	Dead
)

func (s State) String() string {
	return [...]string{"linked", "stopping", "silent", "returning", "connecting", "unreachable", "ended", "reconnecting", "down", "dead"}[s]
}

// Judge returns the state of a member.
func Judge(s Signs) State {
	choose := func(before, afterDeclaration State) State {
		if s.IsDeclaredDown {
			return afterDeclaration
		}
		return before
	}
	switch {
	case s.HasLink && s.HasAnnouncedStop:
		return Stopping
	case s.HasLink && !s.IsAnswering:
		return Silent
	case s.HasLink:
		return choose(Linked, Returning)
	case s.IsHeard:
		return choose(Connecting, Reconnecting)
	case s.HasAnnouncedStop || s.IsRefusing:
		return choose(Ended, Dead)
	}
	return choose(Unreachable, Down)
}

// HasLink reports whether frames can be sent to the member.
func (s State) HasLink() bool { return s <= Returning }

// IsAnswering reports whether the member has a link and is not Silent.
func (s State) IsAnswering() bool { return s.HasLink() && s != Silent }

// TakesWork reports whether the member has a link and is not Stopping.
func (s State) TakesWork() bool { return s.HasLink() && s != Stopping }

// IsPartner reports whether the member has a link and is not Returning.
func (s State) IsPartner() bool { return s.HasLink() && s != Returning }

// IsMissing reports whether the member lacks a link, although the cluster still counts on it.
func (s State) IsMissing() bool { return s == Connecting || s == Unreachable || s == Ended }

// IsWrittenOff reports whether the member lacks a link, and was declared down.
func (s State) IsWrittenOff() bool { return s >= Reconnecting }

// IsConnecting reports whether only the link from the member works.
func (s State) IsConnecting() bool { return s == Connecting || s == Reconnecting }

// IsOutOfReach reports whether no link works in either direction.
func (s State) IsOutOfReach() bool { return !s.HasLink() && !s.IsConnecting() }

// HasEnded reports whether the member cannot be serving clients behind a cut.
func (s State) HasEnded() bool { return s == Ended || s == Dead }
