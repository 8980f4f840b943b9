package phase

// Survey is what a node sees of the cluster while it asks the members.
type Survey struct {
	Contact Contact
	// Journal is the state of the member that is furthest from Merged. Members that are known not to run do not count.
	Journal Journal
	// HasOtherServedAlone: a member reports State.HasServedAlone.
	HasOtherServedAlone bool
	// IsPair: the cluster has two voters.
	IsPair bool
	// HasNoPartner: the node is the only member, is joining a cluster, or was given up.
	HasNoPartner bool
	// HasTimedOut: netsplit_grace has passed since the last change of a link or of the leader.
	HasTimedOut bool
}

// Contact is the contact of a node with the leader of the metadata.
type Contact uint8

const (
	// Searching means that there is no leader, but netsplit_grace has not passed yet.
	Searching Contact = iota
	// Isolated means that netsplit_grace has passed, and the links reach no majority.
	Isolated
	// Electing means that it has passed, but the links reach a majority again, so a leader is about to be elected.
	Electing
	// Confirming means that there is a leader, but the node still reads the metadata that it had before.
	Confirming
	// Current means that the node reads the committed metadata.
	Current
)

// HasLeader reports whether a leader has confirmed its majority.
func (c Contact) HasLeader() bool { return c >= Confirming }

// Journal is what a node knows about the changes that another member has made without a majority.
type Journal uint8

const (
	// Merged means that the changes are committed, and this node has applied them.
	Merged Journal = iota
	// Stuck means that the member has no leader or no link, or the call to it has failed.
	Stuck
	// Committing means that the member has a leader, so its changes are on their way.
	Committing
	// Unanswered means that the member has a link, and has not answered yet.
	Unanswered
)

// Judge returns the answer to AskMembers, or NoEvent if the node has to keep waiting. The time limit applies only to the wait for
// a link or a leader. A merge that has begun may take any time.
func (s State) Judge(v Survey) Event {
	switch {
	case v.HasNoPartner && v.Contact.HasLeader():
		return NothingToMerge
	case v.HasNoPartner:
		return MajorityAbsent
	case s.Phase == Ahead && v.HasOtherServedAlone:
		return PartnerServedAlone
	case v.Journal == Unanswered: // the answer or the end of the link will come, so no timer has to guess
		return NoEvent
	}
	mayGiveUp := v.HasTimedOut && !s.isSecond(v)
	switch v.Contact {
	case Current: // a member that cannot commit its journal must not stop the majority for ever
		if v.Journal == Merged || v.Journal == Stuck && mayGiveUp {
			return JournalsMerged
		}
	case Electing: // the election may fail again and again, for example if the links work in one direction
		if mayGiveUp {
			return judgeAlone(v)
		}
	case Isolated: // no leader can be elected, so waiting would gain nothing
		return judgeAlone(v)
	case Searching, Confirming:
	}
	return NoEvent
}

// isSecond reports whether another member serves and has changes that this node lacks, while this node has not served alone. Its
// clients can use that member meanwhile, so it waits without a time limit.
func (s State) isSecond(v Survey) bool {
	switch {
	case s.HasServedAlone():
		return false
	case v.IsPair: // the partner can find the leader a moment earlier, and then no longer reports that it has served alone
		return v.HasOtherServedAlone || v.Journal == Committing
	}
	return v.HasOtherServedAlone && !v.Contact.HasLeader() // a majority does not wait for a member outside it
}

func judgeAlone(v Survey) Event {
	if v.IsPair && !v.HasOtherServedAlone {
		return PartnerAbsent
	}
	return MajorityAbsent
}
