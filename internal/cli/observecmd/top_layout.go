package observecmd

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/charmbracelet/x/ansi"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

const (
	// numberWidth is the least width of a numeric column, so that columns stay in place while values change.
	numberWidth = 6
	// numberShare makes numeric columns grow in a wide table: each takes at least 1/numberShare of the width.
	numberShare = 12
	// minTextWidth is the width below which a column of names is not truncated.
	minTextWidth = 12
	// twoColumnWidth is the terminal width from which on tables are side by side, so that numbers stay near their names.
	twoColumnWidth = 140
	// columnGap is the space between tables that are side by side.
	columnGap = 3
)

// panel is one table on the screen. Its first columns are names, which are aligned left; the others are numbers.
type panel struct {
	header []string
	names  int
	rows   [][]string
	total  []string // a last row that is always shown, or nil
}

// buildPanels returns the tables in the order of sections.
func buildPanels(r *pb.ShowActivityResponse) []panel {
	nodes := panel{header: []string{"Nodes", "clients", "in/s", "out/s", "drop/s", "conn/s", "queued", "cpu", "memory"}, names: 1}
	total := &pb.NodeActivity{Node: "total"}
	for _, n := range r.GetNodes() {
		nodes.rows = append(nodes.rows, formatNode(n))
		total.Clients += n.GetClients()
		total.Received += n.GetReceived()
		total.Sent += n.GetSent()
		total.Dropped += n.GetDropped()
		total.Connects += n.GetConnects()
		total.Waiting += n.GetWaiting()
		total.Cpu += n.GetCpu()
		total.Memory += n.GetMemory()
	}
	nodes.total = formatNode(total)

	clients := panel{header: []string{"Busiest clients", "node", "in/s", "out/s"}, names: 2}
	for _, c := range r.GetClients() {
		clients.rows = append(clients.rows, []string{
			formatName(c.GetClientId(), c.GetMountpoint()), output.Escape(c.GetNode()), formatRate(c.GetReceived()), formatRate(c.GetSent()),
		})
	}
	topics := panel{header: []string{"Busiest topics", "in/s"}, names: 1}
	for _, t := range r.GetTopics() {
		topics.rows = append(topics.rows, []string{formatName(t.GetTopic(), t.GetMountpoint()), formatRate(t.GetReceived())})
	}
	queues := panel{header: []string{"Longest queues", "node", "state", "queued"}, names: 2}
	for _, q := range r.GetQueues() {
		state := "offline"
		if q.GetIsOnline() {
			state = "online"
		}
		queues.rows = append(queues.rows, []string{
			formatName(q.GetClientId(), q.GetMountpoint()), output.Escape(q.GetNode()), state, formatCount(float64(q.GetWaiting())),
		})
	}
	return []panel{nodes, clients, topics, queues, buildGroupPanel(r.GetGroups())}
}

func buildGroupPanel(groups []*pb.Group) panel {
	p := panel{header: []string{"Groups", "state", "in/s", "out/s", "held", "queued"}, names: 2}
	for _, g := range groups {
		p.rows = append(p.rows, []string{
			formatName(g.GetName()+"/"+g.GetTopic(), g.GetMountpoint()), groupstats.Summarize(g), formatRate(g.GetInRate()), formatRate(g.GetOutRate()),
			formatCount(float64(g.GetInFlight())), formatCount(float64(groupstats.CountBacklog(g))),
		})
	}
	return p
}

func formatNode(n *pb.NodeActivity) []string {
	return []string{
		output.Escape(n.GetNode()), formatCount(float64(n.GetClients())), formatRate(n.GetReceived()), formatRate(n.GetSent()),
		formatRate(n.GetDropped()), formatRate(n.GetConnects()), formatCount(float64(n.GetWaiting())),
		fmt.Sprintf("%.0f %%", n.GetCpu()*100), formatBytes(n.GetMemory()),
	}
}

func formatName(name, mountpoint string) string {
	if mountpoint != "" {
		name = "[" + mountpoint + "] " + name
	}
	return output.Escape(name)
}

// formatCount returns a number of at most six characters, such as 99999, 123k or 4.5M.
func formatCount(n float64) string {
	switch {
	case n >= 999_950_000:
		return fmt.Sprintf("%.1fG", n/1e9)
	case n >= 999_500:
		return fmt.Sprintf("%.1fM", n/1e6)
	case n >= 99_999.5:
		return fmt.Sprintf("%.0fk", n/1e3)
	}
	return fmt.Sprintf("%.0f", n)
}

func formatRate(n float64) string {
	if n > 0 && n < 10 {
		return strconv.FormatFloat(n, 'f', 1, 64)
	}
	return formatCount(n)
}

// formatBytes returns a size such as 39 MiB or 1.5 GiB.
func formatBytes(n int64) string {
	switch mib := float64(n) / (1 << 20); {
	case mib < 999.5:
		return fmt.Sprintf("%.0f MiB", mib)
	case mib < 9.95*1024:
		return fmt.Sprintf("%.1f GiB", mib/1024)
	default:
		return fmt.Sprintf("%.0f GiB", mib/1024)
	}
}

// shareRows returns how many rows of each panel fit into height lines. The panels take turns, so that one
// with few rows leaves its lines to the others. The nodes get up to half of the lines first.
func shareRows(panels []panel, height int) []int {
	shown := make([]int, len(panels))
	free := height - (2*len(panels) - 1) // headers, and the empty lines between panels
	for i, p := range panels {
		if p.total != nil {
			shown[i] = min(len(p.rows), max((free-1)/2, 0))
			free -= shown[i] + 1
		}
	}
	for isGrowing := true; isGrowing; {
		isGrowing = false
		for i, p := range panels {
			if free > 0 && shown[i] < len(p.rows) {
				shown[i]++
				free--
				isGrowing = true
			}
		}
	}
	return shown
}

// stackPanels returns the lines of panels that are placed below each other.
func stackPanels(panels []panel, width, height int) (lines []string) {
	for i, rows := range shareRows(panels, height) {
		table := panels[i].render(rows, width)
		table[0] = ansi.Style{}.Reverse(true).Styled(table[0])
		if i > 0 {
			lines = append(lines, "")
		}
		lines = append(lines, table...)
	}
	return lines
}

// arrangeInColumns places the first panel at the top, the second one on the left, and the others on the right.
func arrangeInColumns(panels []panel, width, height int) []string {
	lines := append(stackPanels(panels[:1], width, height/2), "")
	leftWidth := (width - columnGap) / 2
	left := stackPanels(panels[1:2], leftWidth, height-len(lines))
	right := stackPanels(panels[2:], width-columnGap-leftWidth, height-len(lines))
	for i := range max(len(left), len(right)) {
		line := strings.Repeat(" ", leftWidth)
		if i < len(left) {
			line = left[i]
		}
		if i < len(right) {
			line += strings.Repeat(" ", columnGap) + right[i]
		}
		lines = append(lines, line)
	}
	return lines
}

// render returns the header, the first rows and the total as lines of the given width.
func (p panel) render(rows, width int) []string {
	table := slices.Concat([][]string{slices.Clone(p.header)}, p.rows[:rows])
	if p.total != nil {
		table = append(table, p.total)
		if rows < len(p.rows) { // the other panels are rankings, which are expected to end somewhere
			table[0][0] += fmt.Sprintf(" (%d of %d)", rows, len(p.rows))
		}
	}
	widths := p.fitColumns(table, width)
	lines := make([]string, len(table))
	for n, row := range table {
		cells := make([]string, len(row))
		for i, cell := range row {
			cell = shorten(cell, widths[i])
			padding := strings.Repeat(" ", widths[i]-ansi.StringWidth(cell))
			if cells[i] = padding + cell; i < p.names {
				cells[i] = cell + padding
			}
		}
		lines[n] = strings.Join(cells, " ")
	}
	return lines
}

// shorten replaces the middle of a name that is too wide, because similar names often differ only at the end.
func shorten(name string, width int) string {
	excess := ansi.StringWidth(name) - width
	if excess <= 0 {
		return name
	}
	head := ansi.Truncate(name, width/3, "") + "…"
	for cut := excess + ansi.StringWidth(head); ; cut++ { // repeated if the cut falls inside a wide character
		if short := head + ansi.TruncateLeft(name, cut, ""); ansi.StringWidth(short) <= width {
			return short
		}
	}
}

// fitColumns returns the width of each column. The first one takes the space that the others leave.
func (p panel) fitColumns(table [][]string, width int) []int {
	widths := make([]int, len(p.header))
	rest := width
	for i := 1; i < len(widths); i++ {
		widths[i] = max(numberWidth, width/numberShare)
		for _, row := range table {
			widths[i] = max(widths[i], ansi.StringWidth(row[i]))
		}
		if i < p.names {
			widths[i] = min(widths[i], max(width/3, minTextWidth))
		}
		rest -= widths[i] + 1
	}
	widths[0] = max(rest, minTextWidth)
	return widths
}
