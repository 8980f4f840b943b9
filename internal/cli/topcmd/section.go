package topcmd

import (
	"io"
	"math"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// section is one of the tables.
type section struct {
	name, title string
	columns     []string
	rows        func(*pb.ShowActivityResponse) [][]any
}

func sections() []section {
	return []section{
		{"nodes", "Members", []string{"node", "clients", "received", "sent", "dropped", "connects", "waiting", "cpu", "memory"}, nodeRows},
		{"clients", "Busiest clients", []string{"client_id", "mountpoint", "node", "received", "sent"}, clientRows},
		{"topics", "Busiest topics", []string{"topic", "mountpoint", "received"}, topicRows},
		{"queues", "Longest queues", []string{"client_id", "mountpoint", "node", "waiting", "is_online"}, queueRows},
		{"groups", "Groups", []string{"name", "topic", "mountpoint", "members", "waiting", "retrying", "in_flight", "in_rate", "out_rate", "state"}, groupRows},
	}
}

func names() (list []string) {
	for _, s := range sections() {
		list = append(list, s.name)
	}
	return list
}

// rate rounds messages per second, below ten to a tenth.
func rate(f float64) any {
	if f >= 10 {
		return int64(math.Round(f))
	}
	return math.Round(f*10) / 10
}

func nodeRows(r *pb.ShowActivityResponse) (rows [][]any) {
	for _, n := range r.GetNodes() {
		rows = append(rows, []any{
			n.GetNode(), n.GetClients(), rate(n.GetReceived()), rate(n.GetSent()), rate(n.GetDropped()), rate(n.GetConnects()), n.GetWaiting(),
			math.Round(n.GetCpu()*100) / 100, n.GetMemory(),
		})
	}
	return rows
}

func clientRows(r *pb.ShowActivityResponse) (rows [][]any) {
	for _, c := range r.GetClients() {
		rows = append(rows, []any{c.GetClientId(), c.GetMountpoint(), c.GetNode(), rate(c.GetReceived()), rate(c.GetSent())})
	}
	return rows
}

func topicRows(r *pb.ShowActivityResponse) (rows [][]any) {
	for _, t := range r.GetTopics() {
		rows = append(rows, []any{t.GetTopic(), t.GetMountpoint(), rate(t.GetReceived())})
	}
	return rows
}

func queueRows(r *pb.ShowActivityResponse) (rows [][]any) {
	for _, q := range r.GetQueues() {
		rows = append(rows, []any{q.GetClientId(), q.GetMountpoint(), q.GetNode(), q.GetWaiting(), q.GetIsOnline()})
	}
	return rows
}

func groupRows(r *pb.ShowActivityResponse) (rows [][]any) {
	for _, g := range r.GetGroups() {
		rows = append(rows, []any{
			g.GetName(), g.GetTopic(), g.GetMountpoint(), g.GetMembers(), g.GetWaiting(), g.GetRetrying(), g.GetInFlight(),
			rate(g.GetInRate()), rate(g.GetOutRate()), groupstats.Summarize(g),
		})
	}
	return rows
}

// writeAll writes all tables in the human format.
func writeAll(w io.Writer, r *pb.ShowActivityResponse, noHeaders bool) {
	var list []output.Section
	for _, s := range sections() {
		t := output.Section{Title: s.title, Columns: s.columns, Rows: s.rows(r)}
		if s.name == "groups" && t.Rows == nil {
			continue
		}
		if !hasMountpoint(t.Columns, t.Rows) {
			t.Hidden = []string{"mountpoint"}
		}
		list = append(list, t)
	}
	output.WriteSections(w, list, noHeaders)
}

// hasMountpoint reports whether any row is of another namespace than the default one.
func hasMountpoint(columns []string, rows [][]any) bool {
	for i, c := range columns {
		for _, row := range rows {
			if c == "mountpoint" && row[i] != "" {
				return true
			}
		}
	}
	return false
}
