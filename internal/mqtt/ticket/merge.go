package ticket

// State is the progress of an entry. Where two versions of an entry meet, the higher state wins.
type State byte

// The states. Only Waiting, Sent and Received are stored. An entry is Done if its queue has seen it and no longer has it.
const (
	Unseen State = iota
	Waiting
	Sent
	Received
	Done
)

// Entry has the parts of a stored entry that a merge needs.
type Entry struct {
	ID    ID
	State State
}

// Version is the content of a queue in one store, within some span of time.
type Version struct {
	// Seen has the ids of all entries that the queue has ever had in this store, including those that are done.
	Seen Set
	// Entries are all entries within the span that are not done.
	Entries []Entry
}

// Pair is one entry in two versions. If Theirs is higher than Ours, our entry has to be added, raised or deleted.
type Pair struct {
	Ours, Theirs State
	// OurIndex and TheirIndex refer to Version.Entries. They are -1 for the states Unseen and Done.
	OurIndex, TheirIndex int
}

// Merge pairs the entries of two versions that cover the same span. The caller gives each entry the higher of its states, and
// adds their Seen to its own, all in one batch. Repeating or reordering merges does not change the result.
func Merge(ours, theirs Version) []Pair {
	pairs := make([]Pair, len(ours.Entries), len(ours.Entries)+len(theirs.Entries))
	indexes := make(map[ID]int, len(ours.Entries))
	for i, e := range ours.Entries {
		pairs[i], indexes[e.ID] = Pair{e.State, theirs.explainMissing(e.ID), i, -1}, i
	}
	for i, e := range theirs.Entries {
		if at, ok := indexes[e.ID]; ok {
			pairs[at].Theirs, pairs[at].TheirIndex = e.State, i
		} else {
			pairs = append(pairs, Pair{ours.explainMissing(e.ID), e.State, -1, i})
		}
	}
	return pairs
}

func (v Version) explainMissing(id ID) State {
	if v.Seen.Has(id) {
		return Done
	}
	return Unseen
}

// Verdict is the answer of a queue to one offered entry.
type Verdict byte

// The verdicts.
const (
	// New: the queue adds the entry.
	New Verdict = iota
	// Repeated: the queue has or had the entry.
	Repeated
	// Early: the queue lacks the entry that was offered before, and this one must not overtake it.
	Early
)

// Judge is Merge for a single waiting entry. follows is the sender's previous unanswered entry, or zero.
func (s Set) Judge(offered, follows ID) Verdict {
	switch {
	case s.Has(offered):
		return Repeated
	case !follows.IsZero() && !s.Has(follows):
		return Early
	}
	return New
}
