package check

import (
	"fmt"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// EvictionTime is how long both ends of a cut may keep their clients, if only a majority may serve.
const EvictionTime = 10 * time.Second

// checkEvictions judges each long cut that no other fault overlaps. Together with checkProgress, which covers the nodes that
// reach each other, it shows that every connected subscriber is served before the cut ends.
func (k *checker) checkEvictions() {
	if k.Nodes < 3 || k.hasNetsplitSetting() || k.detectsSlowly() {
		return
	}
	for _, f := range k.Faults {
		due := f.From + EvictionTime
		isOther := func(o record.Fault) bool { return o.Interval != f.Interval && o.Overlaps(f.From-Patience, due) }
		isBetweenNodes := f.Has(record.Cut) && !slices.Contains(f.Peers, clients)
		if !isBetweenNodes || f.To <= due || slices.ContainsFunc(k.Faults, isOther) {
			continue
		}
		if here, there := k.findConnected(f.Nodes, due), k.findConnected(f.Peers, due); here != "" && there != "" {
			text := fmt.Sprintf("%s and %s are still connected at %.3f, although %v cannot reach %v", here, there, due.Seconds(), f.Nodes, f.Peers)
			k.judge(nil, record.Finding{Kind: record.KindIdle, Text: text, Clients: []string{here, there}})
		}
	}
}

// findConnected returns a subscriber that is connected to one of the nodes at some time, or "".
func (k *checker) findConnected(nodes []string, at record.Time) string {
	for _, s := range k.Subscribers {
		for _, c := range s.Connections {
			if c.Accepted < at && at < c.To && slices.Contains(nodes, c.Node) {
				return s.ID
			}
		}
	}
	return ""
}
