package stage

// Side describes one of the two nodes of a join, which are in different clusters.
type Side struct {
	// Partners counts the other members of the node's cluster. Newcomers counts, separately, those that were admitted and may
	// still undo their join. Both are 0 for a node that was given up, because it has no cluster to keep.
	Partners, Newcomers int
}

// Move is the next step towards one cluster.
type Move uint8

const (
	// Join makes this node a member of the other node's cluster.
	Join Move = iota
	// Invite asks the other node to join the cluster of this one.
	Invite
	// Wait is the move while the outcome depends on whether a newcomer stays.
	Wait
	// Refuse is the move for two established clusters, which never merge.
	Refuse
)

// ChooseMove decides which node gives up its cluster. Only a node that is alone ever does.
func ChooseMove(own, other Side) Move {
	switch {
	case own == Side{}:
		return Join
	case own.Partners > 0 && other == Side{}:
		return Invite
	case own.Partners > 0 && other.Partners > 0:
		return Refuse
	}
	return Wait
}
