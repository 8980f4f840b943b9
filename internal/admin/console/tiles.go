package console

import (
	"math"
	"slices"

	"github.com/mqadmin/mqadmin/internal/admin/display"
)

// tile is one of the large figures of the overview.
type tile struct {
	ID, Label, Value, URL string
	// Remark adds to the value. Gap says what the value lacks.
	Remark, Gap string
}

func (p overviewPage) listTiles(w *window, deadLetters int64) []tile {
	absent, lastWaiting := int64(0), 0.0
	for _, n := range p.Nodes {
		if n.Trouble != "" && !n.GetWitness() {
			absent++
			lastWaiting += findLastValue(w.values[n.GetNode()][waitingMetric])
		}
	}
	now := func(metrics ...string) string { return rate(w.sum("", "", mean, metrics...).Now) }
	waiting := tile{ID: "waiting", Label: "Waiting", Value: display.Count(p.Queued), URL: pageURL("groups"), Remark: "messages and jobs"}
	if p.Held.Count() > 0 {
		waiting.Remark = p.Held.Describe() + " held"
	}
	tiles := []tile{
		{ID: "clients", Label: "Clients", Value: now(clientsMetric), URL: pageURL("clients"), Remark: display.CountOf(p.Sessions, "session")},
		{ID: "in", Label: "Messages in", Value: now(receivedMetric), URL: pageURL("topics", "show", "busiest"), Remark: "per second"},
		{ID: "out", Label: "Messages out", Value: now(sentMetric, jobsMetric), URL: "#chart-messages", Remark: "per second"},
		waiting,
		{ID: "dead", Label: "Dead letters", Value: display.Count(deadLetters), URL: pageURL("groups"), Remark: "in all groups"},
	}
	for i := 0; i < len(tiles) && absent > 0; i++ { // the picture below them has the names
		tiles[i].Gap = display.CountOf(absent, "node") + " missing"
		if tiles[i].ID == waiting.ID && lastWaiting > 0 {
			tiles[i].Gap += ", last seen with " + rate(lastWaiting)
		}
	}
	return tiles
}

// findLastValue returns 0 if no value is known.
func findLastValue(values []float64) float64 {
	for _, v := range slices.Backward(values) {
		if !math.IsNaN(v) {
			return v
		}
	}
	return 0
}
