package worker

import "github.com/mqadmin/mqadmin/internal/base/fifo"

// maxRecent covers the results that can be lost with a link, or with the memory of a node. The IDs take about 2 MB.
const maxRecent = 1 << 14

// recentIDs has the IDs of the latest completed jobs. The zero value is empty.
type recentIDs struct {
	set   map[string]struct{}
	order fifo.Queue[string]
}

func (r *recentIDs) has(id string) bool {
	_, ok := r.set[id]
	return ok
}

func (r *recentIDs) add(id string) {
	if r.set == nil {
		r.set = map[string]struct{}{}
	}
	if r.order.Len() == maxRecent {
		delete(r.set, r.order.PopFront())
	}
	r.set[id] = struct{}{}
	r.order.Push(id)
}

// remove reports whether it has found the ID.
func (r *recentIDs) remove(id string) bool {
	isFound := r.has(id)
	delete(r.set, id)
	return isFound
}
