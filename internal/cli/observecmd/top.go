package observecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	tea "charm.land/bubbletea/v2"
	"github.com/charmbracelet/x/ansi"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// maxTopLimit is the largest number of rows of each kind that a broker returns.
const maxTopLimit = 100

type topOptions struct {
	show     string
	interval time.Duration
	limit    uint32
	once     bool
}

// NewTop returns the command "top".
func NewTop(f *command.Factory) *cobra.Command {
	var o topOptions
	cmd := &cobra.Command{
		Use:   "top",
		Short: "Watch the busiest nodes, clients and topics",
		Long: "Shows the load of each node, the clients and topics with the most messages per second, and the\n" +
			"longest queues. If an online client has a long queue, the client is receiving its messages too\n" +
			"slowly. The nodes collect statistics on clients and topics only while this command runs. Shared\n" +
			"groups are listed too, those with problems first.\n\n" +
			"On a terminal, the screen is updated every --interval and shows as many rows as fit. Press 1 to 5 to\n" +
			"show one table, 0 to show all, p to pause, and q to quit. A CPU value of 100 % means that one\n" +
			"processor is fully used.\n\n" +
			"Without a terminal, or with --once, the command measures one interval and exits. In machine-readable\n" +
			"formats, the command prints only one table, which you select with show=. Without show=, the command\n" +
			"prints the table of nodes.",
		Example: "  mqadmin top\n" +
			"  mqadmin top --once\n" +
			"  mqadmin top --once show=clients --limit=3 --format=json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case o.interval < 100*time.Millisecond || o.interval > 10*time.Second:
				return command.Usage("--interval must be between 100ms and 10s")
			case o.limit == 0 || o.limit > maxTopLimit:
				return command.Usage("--limit must be between 1 and %d", maxTopLimit)
			}
			if f.IO.InTTY && f.IO.OutTTY && !o.once && f.OutputFormat() == output.Human {
				if !cmd.Flags().Changed("limit") {
					o.limit = maxTopLimit // the screen shows those that fit
				}
				return watchTop(cmd.Context(), f, &o)
			}
			return printTopOnce(cmd.Context(), f, &o)
		},
	}
	kv.Bind(cmd, kv.Arg{Key: "show", Usage: "show only this table", Value: &o.show, Enum: listSectionNames()})
	fs := cmd.Flags()
	fs.DurationVar(&o.interval, "interval", 2*time.Second, "length of each measurement")
	fs.Uint32Var(&o.limit, "limit", 10, "maximum number of clients, topics and queues; on a terminal, the default is as many as fit")
	fs.BoolVar(&o.once, "once", false, "measure once and exit")
	command.MarkHTTP(cmd, "interval", "once", "show")
	return cmd
}

// measure asks for the activity of the next interval.
func (o *topOptions) measure(ctx context.Context, f *command.Factory) (*pb.ShowActivityResponse, error) {
	return command.Ask(ctx, f, pb.NewActivityServiceClient, pb.ActivityServiceClient.ShowActivity,
		&pb.ShowActivityRequest{Period: durationpb.New(o.interval), Limit: o.limit})
}

func printTopOnce(ctx context.Context, f *command.Factory, o *topOptions) error {
	resp, err := o.measure(ctx, f)
	if err != nil {
		return err
	}
	if f.OutputFormat() == output.Human && o.show == "" {
		err = f.Lines(func(w io.Writer) { writeSections(w, resp, f.NoHeaders) })
	} else {
		s := sections()[0]
		for _, other := range sections() {
			if other.name == o.show {
				s = other
			}
		}
		t := f.Table(s.columns...)
		for _, row := range s.rows(resp) {
			if err := t.Row(row...); err != nil {
				return err
			}
		}
		err = t.Close()
	}
	return cmp.Or(err, command.PartialFailures(resp.GetFailures()))
}

func describeTopFailures(resp *pb.ShowActivityResponse) string {
	var list []string
	for _, n := range resp.GetFailures() {
		list = append(list, fmt.Sprintf("%s (%s)", n.GetNode(), output.Escape(n.GetMessage())))
	}
	return strings.Join(list, ", ")
}

// watchTop shows the tables until the user ends it.
func watchTop(ctx context.Context, f *command.Factory, o *topOptions) error {
	first, err := o.measure(ctx, f) // before the screen is used, so that a mistake is reported as by any other command
	if err != nil {
		return err
	}
	s := &screen{ctx: ctx, f: f, o: o, last: first, at: time.Now(), shown: o.show}
	_, err = tea.NewProgram(s, tea.WithContext(ctx), tea.WithInput(f.IO.In), tea.WithOutput(f.IO.Out)).Run()
	if errors.Is(err, tea.ErrProgramKilled) || errors.Is(err, tea.ErrInterrupted) { // the usual end of a command that watches
		return nil
	}
	return err
}

// screen is the content of the terminal. It implements tea.Model.
type screen struct {
	ctx context.Context //nolint:containedctx // a tea.Model has no other place for it
	f   *command.Factory
	o   *topOptions

	last   *pb.ShowActivityResponse
	at     time.Time
	err    error  // of the last attempt
	shown  string // name of the only table; "" shows all
	paused bool

	width, height int
}

// measured is the answer of a broker.
type measured struct {
	resp *pb.ShowActivityResponse
	err  error
}

func (s *screen) measure() tea.Msg {
	resp, err := s.o.measure(s.ctx, s.f)
	return measured{resp, err}
}

// Init implements tea.Model.
func (s *screen) Init() tea.Cmd { return s.measure }

// Update implements tea.Model.
func (s *screen) Update(msg tea.Msg) (tea.Model, tea.Cmd) {
	switch msg := msg.(type) {
	case tea.WindowSizeMsg:
		s.width, s.height = msg.Width, msg.Height
	case measured:
		if s.err = msg.err; msg.err != nil { // the member may be unreachable only briefly, so try again
			return s, tea.Tick(s.o.interval, func(time.Time) tea.Msg { return s.measure() })
		}
		if !s.paused {
			s.last, s.at = msg.resp, time.Now()
		}
		return s, s.measure // which takes an interval
	case tea.KeyPressMsg:
		return s, s.press(msg.String())
	}
	return s, nil
}

func (s *screen) press(key string) tea.Cmd {
	switch key {
	case "q", "esc", "ctrl+c":
		return tea.Quit
	case "p", "space":
		s.paused = !s.paused
	case "0":
		s.shown = ""
	case "1", "2", "3", "4", "5":
		s.shown = listSectionNames()[key[0]-'1']
	}
	return nil
}

// View implements tea.Model.
func (s *screen) View() tea.View {
	v := tea.NewView(strings.Join(s.render(cmp.Or(s.width, 80), cmp.Or(s.height, 24)), "\n"))
	v.AltScreen = true
	return v
}

// render returns the lines of a terminal of the given size.
func (s *screen) render(width, height int) []string {
	state := "every " + s.o.interval.String()
	if s.paused {
		state = "paused"
	}
	problem := ""
	switch {
	case s.err != nil:
		problem = "not updated: " + output.Escape(command.Explain(s.ctx, s.err, s.f.Name, "").Message)
	case len(s.last.GetFailures()) > 0:
		problem = "no answer from " + describeTopFailures(s.last)
	}
	lines := []string{s.at.Format(time.TimeOnly) + " " + state + "  q quit  p pause  0 all  1-5 one table", problem}

	panels := buildPanels(s.last)
	if s.shown == "" && len(s.last.GetGroups()) == 0 {
		panels = panels[:len(panels)-1]
	}
	switch i := slices.Index(listSectionNames(), s.shown); {
	case i >= 0:
		lines = append(lines, stackPanels(panels[i:i+1], width, height-len(lines))...)
	case width >= twoColumnWidth:
		lines = append(lines, arrangeInColumns(panels, width, height-len(lines))...)
	default:
		lines = append(lines, stackPanels(panels, width, height-len(lines))...)
	}
	lines = lines[:min(len(lines), height)]
	for i, line := range lines {
		lines[i] = ansi.Truncate(line, width, "…")
	}
	return lines
}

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

func listSectionNames() (list []string) {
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

// writeSections writes all tables in the human format.
func writeSections(w io.Writer, r *pb.ShowActivityResponse, noHeaders bool) {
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
