package list

import (
	"context"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/callheader"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// shortener applies Options.ShownPayload. The zero value leaves payloads whole.
type shortener struct {
	column, characters int
	hasCut             bool
}

func (o *Options) newShortener(f *command.Factory, fields []string) *shortener {
	column := slices.Index(fields, "payload")
	if column < 0 || len(o.chosen) > 0 || f.OutputFormat() != output.Human || f.IsAPIFormat() {
		return &shortener{}
	}
	return &shortener{column: column, characters: o.ShownPayload}
}

// limitPayloads spares the broker from reading and sending the rest.
func (s *shortener) limitPayloads(ctx context.Context) context.Context {
	if s.characters == 0 {
		return ctx
	}
	return callheader.WithPreview(ctx, output.MeasurePreview(s.characters))
}

func (s *shortener) shorten(cells []any) []any {
	if payload, ok := cells[s.column].([]byte); ok && s.characters > 0 {
		short, isCut := output.CutPayload(payload, s.characters)
		cells[s.column], s.hasCut = short, s.hasCut || isCut
	}
	return cells
}

func (s *shortener) report(f *command.Factory, fields []string) {
	if s.hasCut {
		f.Note("long payloads are shortened; to see them whole, add --format json, or --%s", strings.Join(fields, " --"))
	}
}
