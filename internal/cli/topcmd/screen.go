package topcmd

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	tea "charm.land/bubbletea/v2"
	"github.com/charmbracelet/x/ansi"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// watch shows the tables until the user ends it.
func watch(ctx context.Context, f *command.Factory, o *options) error {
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
	o   *options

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
		if s.err = msg.err; msg.err != nil { // a member that is away for a moment comes back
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
		s.shown = names()[key[0]-'1']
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
		problem = "no answer from " + failures(s.last)
	}
	lines := []string{s.at.Format(time.TimeOnly) + " " + state + "  q quit  p pause  0 all  1-5 one table", problem}

	panels := buildPanels(s.last)
	if s.shown == "" && len(s.last.GetGroups()) == 0 {
		panels = panels[:len(panels)-1]
	}
	switch i := slices.Index(names(), s.shown); {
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
