package phase

// Outage is what a node knows about a member to which it has no link.
type Outage struct {
	Role Role
	// IsDeclared: the metadata says that the member is down. Sessions, groups and bridges all follow that one change.
	IsDeclared bool
	// HasEnded: the member has announced its stop, or its own host has reported the end of its process. Otherwise it may be cut off and serving.
	HasEnded bool
	// HasAnnouncedStop: the end was planned.
	HasAnnouncedStop bool
	// HasGracePassed and IsOverdue: netsplit_grace and message_store.reassign_after have passed without a link. An operator can
	// make a member overdue sooner.
	HasGracePassed, IsOverdue bool
	// IsReleased: an operator has made it overdue, or has set message_store.reassign_after. The default time releases nothing.
	IsReleased bool
	// HadLink: this process has had a link to the member. Otherwise the member may have served for any length of time before it ended.
	HadLink bool
	// Use is what this node does with the member's replica, if IsHolder is set. HasReplica: some running node has a usable one.
	Use                  Use
	IsHolder, HasReplica bool
	// MayGoAlone: the member acknowledges messages even without its holder and without a majority.
	MayGoAlone bool
	// HasWorkers: some shared group has a member.
	HasWorkers bool
}

// Role says what a node may decide about other members.
type Role uint8

const (
	// Bystander is a node that has no majority, and is not one of two.
	Bystander Role = iota
	// Follower is any node in a majority except the Leader.
	Follower
	// Leader is the node that leads a majority, and has links to one.
	Leader
	// Remainder is one of two nodes without a leader, which may not register clients alone.
	Remainder
	// Survivor is one of two nodes without a leader, which may register clients alone.
	Survivor
)

// MustDeclare reports whether the node records that the member is down. The other of two may be serving behind a cut, and a
// takeover would then deliver its QoS 1 jobs twice. So it gets reassign_after, unless its process has ended.
func (o Outage) MustDeclare() bool {
	switch {
	case o.IsDeclared:
		return false
	case o.Role == Leader:
		return o.HasGracePassed || o.HasEnded && o.HasAnnouncedStop
	case o.Role == Survivor:
		return o.HasEnded || o.IsOverdue
	}
	return o.Role == Remainder && o.HasEnded
}

// Takeover says whether the holder uses the replica of a member.
type Takeover uint8

const (
	// NoTakeover leaves the jobs and outboxes to the member.
	NoTakeover Takeover = iota
	// TakeRecent uses the replica if the member cannot have continued without it for long.
	TakeRecent
	// TakeStale uses it even if the holder has restarted or stalled since it last heard from the member.
	TakeStale
	// TakeAll is TakeStale, and includes the jobs that must not be done twice.
	TakeAll
)

// Use says how much of a replica its holder hands out.
type Use uint8

const (
	// Unused means that the holder has not taken over.
	Unused Use = iota
	// UsedInPart means that the member may have continued, so its jobs of QoS 0 and 2 stay in the replica.
	UsedInPart
	// UsedInFull means that the member has done nothing that the replica lacks, or was released.
	UsedInFull
)

// Verdict says how much is known about the work of a member without a link. During one outage it only rises.
type Verdict uint8

const (
	// Silent means that the member may be doing its jobs. Neither a timer nor a worker that has left it proves anything else.
	Silent Verdict = iota
	// Down means that it does no further job, but only its own disk shows which ones it has done.
	Down
	// Accounted means that its replica shows that too, or that an operator accepts the risk.
	Accounted
)

// Judge returns the verdict on the member.
func (o Outage) Judge() Verdict {
	hasMajority := o.Role == Follower || o.Role == Leader
	isOutvoted := hasMajority && o.IsDeclared && !o.MayGoAlone
	isDown := isOutvoted || o.HasEnded && o.HadLink
	switch {
	case o.IsReleased, o.Use == UsedInFull:
		return Accounted
	case isDown && o.HasReplica && !o.IsHolder: // only the holder could know better
		return Accounted
	case isDown:
		return Down
	}
	return Silent
}

// ChooseTakeover returns what the holder of the member's replica does.
func (o Outage) ChooseTakeover() Takeover {
	hasMajority := o.Role == Follower || o.Role == Leader
	mayTakeOver := hasMajority || o.Role == Survivor
	// A member whose replica was used has to reopen its store, which a short cut is not worth unless workers wait.
	isWanted := !o.MayGoAlone && o.HasWorkers
	switch {
	case !o.IsDeclared || !mayTakeOver:
		return NoTakeover
	case o.IsReleased:
		return TakeAll
	case o.IsOverdue:
		return TakeStale
	case o.HasEnded || isWanted || o.Role == Survivor: // a survivor has waited before it declared the member down
		return TakeRecent
	}
	return NoTakeover
}

// FollowsWorker reports whether the holder takes over as soon as a worker of the member has reconnected to another node. That is a sign
// that the member is dead, but no proof, so it releases only the jobs that may repeat. A member that needs a majority is taken over
// within seconds anyway.
func FollowsWorker(mayGoAlone, reassignsOnReconnect bool) bool {
	return mayGoAlone && reassignsOnReconnect
}

// Move selects the durable sessions of the member that go to other nodes although their clients have not reconnected.
type Move uint8

const (
	// MoveNone leaves them where they are.
	MoveNone Move = iota
	// MoveWantedWorkers moves the members of those shared groups that have another member online.
	MoveWantedWorkers
	// MoveOfflineWorkers moves the members of shared groups that were offline when the node went down.
	MoveOfflineWorkers
	// MoveWorkers moves all members of shared groups.
	MoveWorkers
	// MoveAll moves every durable session.
	MoveAll
)

// ChooseMove returns the sessions that the node moves. Members of shared groups go at once, so that the rest of the group gets
// their jobs. All others go after reassign_after, which puts their messages on two disks again. Moving them earlier would move a
// whole store at every reboot.
func (o Outage) ChooseMove() Move {
	switch {
	case !o.IsDeclared:
		return MoveNone
	case o.Role == Survivor: // it has no second disk to offer
		return MoveWantedWorkers
	case o.Role != Leader:
		return MoveNone
	case o.IsOverdue:
		return MoveAll
	case o.MayGoAlone && !o.HasEnded: // it may still serve the workers that were connected
		return MoveOfflineWorkers
	}
	return MoveWorkers
}
