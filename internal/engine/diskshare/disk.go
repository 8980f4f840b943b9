package diskshare

// Disk describes the disk of a message store, in bytes. It is zero if nothing is known.
type Disk struct {
	Size, Free int64
	// MinFree is the free space below which the node refuses all messages.
	MinFree int64
	// Stored is taken by the node's own messages and by the replicas of other nodes.
	Stored int64
	// Snapshot is the free space that the replacement of a replica needs, because the former one stays until that is complete.
	Snapshot int64
}

// AutoReserve returns the reserve for a disk. The least one covers the logs and compactions of a store.
func AutoReserve(size int64) int64 {
	const least, most = 64 << 20, 4 << 30
	return min(max(size/20, least), size/4, most)
}

// Room is the space of one disk in which backlogs may grow without a limit, in bytes.
type Room struct {
	Used int64
	// Left is negative once a part of the reserve is in use.
	Left    int64
	reserve int64
	// isOnlyForHistories: no reserve is configured, so the automatic one limits the histories, and other backlogs have no limit.
	isOnlyForHistories bool
}

func (d Disk) findRoom(reserve int64) Room {
	return Room{Used: d.Stored + d.Snapshot, Left: d.Free - d.MinFree - d.Snapshot - reserve, reserve: reserve}
}

// Total returns the size of the room.
func (r Room) Total() int64 { return r.Used + max(r.Left, 0) }

// Percent returns how much of the room is used.
func (r Room) Percent() int64 {
	if r.Left < 0 {
		return 100
	}
	return 100 * r.Used / max(r.Total(), 1)
}

// findShare returns the space for the short backlogs of one class. It shrinks with the reserve, but not to nothing, because the
// full disk may be that of another node.
func (r Room) findShare() int64 {
	return max(r.reserve+min(r.Left, 0), r.reserve/8) / int64(Expendable+1)
}
