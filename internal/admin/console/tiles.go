package console

import (
	"math"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/admin/display"
)

// tile is one of the large figures of the overview.
type tile struct {
	ID, Label, Value, URL string
	// Remark adds to the value. Gap says what the value lacks.
	Remark, Gap string
}

func (p overviewPage) listTiles(w *window, deadLetters int64) []tile {
	var absent []string
	lastWaiting := 0.0
	for _, n := range p.Nodes {
		if n.Trouble != "" && !n.GetWitness() {
			absent = append(absent, n.GetNode())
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
	for i := 0; i < len(tiles) && absent != nil; i++ {
		tiles[i].Gap = "without " + strings.Join(absent, ", ")
		if tiles[i].ID == waiting.ID && lastWaiting > 0 {
			tiles[i].Gap = strings.Join(absent, ", ") + " last reported " + rate(lastWaiting)
		} else if tiles[i].ID == waiting.ID && p.Held.Elsewhere() > 0 {
			tiles[i].Gap = strings.Join(absent, ", ") + " may have more"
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
