package ticket

import (
	"cmp"
	"slices"
	"sort"

	"github.com/mqadmin/mqadmin/internal/base/fields"
)

// Span has the times above After, up to and including Until.
type Span struct{ After, Until Time }

// Spans is a set of times. The spans are in ascending order and do not touch.
type Spans []Span

// search returns the index of the first span that ends at t or later.
func (s Spans) search(t Time) int {
	return sort.Search(len(s), func(i int) bool { return s[i].Until >= t })
}

// Has reports whether t is in the set.
func (s Spans) Has(t Time) bool {
	i := s.search(t)
	return i < len(s) && s[i].After < t
}

// Add adds all times of x.
func (s *Spans) Add(x Span) {
	if x.After >= x.Until {
		return
	}
	first := s.search(x.After)
	end := first
	for ; end < len(*s) && (*s)[end].After <= x.Until; end++ {
		x = Span{min(x.After, (*s)[end].After), max(x.Until, (*s)[end].Until)}
	}
	*s = slices.Replace(*s, first, end, x)
}

// Latest returns the highest time, or 0.
func (s Spans) Latest() Time {
	if len(s) == 0 {
		return 0
	}
	return s[len(s)-1].Until
}

// AppendBinary appends the encoding that ReadSpans reads.
func (s Spans) AppendBinary(b []byte) []byte {
	b = fields.AppendNumbers(b, uint64(len(s)))
	var last Time
	for _, x := range s {
		b, last = fields.AppendNumbers(b, uint64(x.After-last), uint64(x.Until-x.After)), x.Until
	}
	return b
}

// ReadSpans reads a set of times.
func ReadSpans(r *fields.Reader) (s Spans) {
	for range r.Count() {
		after := s.Latest() + Time(r.Number())
		s.Add(Span{after, after + Time(r.Number())})
	}
	return s
}

// Set is a set of tickets of one queue. It usually needs one span for each run. Runs keep their index when others are added.
type Set []RunSpans

// RunSpans has the tickets of one run.
type RunSpans struct {
	Run   Run
	Spans Spans
}

// Index returns the index of a run, or -1.
func (s Set) Index(run Run) int {
	i := len(s) - 1 // recent runs are usually at the end
	for i >= 0 && s[i].Run != run {
		i--
	}
	return i
}

// Has reports whether a ticket is in the set.
func (s Set) Has(id ID) bool {
	i := s.Index(id.Run)
	return i >= 0 && s[i].Spans.Has(id.Time)
}

// Add adds a ticket, and returns the index of its run.
func (s *Set) Add(t Ticket) int { return s.AddSpan(t.Run, Span{t.Previous, t.Time}) }

// AddSpan adds tickets of a run, and returns the index of the run. A new run takes the place of a zero element, if there is one.
func (s *Set) AddSpan(run Run, x Span) int {
	i := s.Index(run)
	if i < 0 {
		if i = s.Index(0); i < 0 {
			i, *s = len(*s), append(*s, RunSpans{})
		}
		(*s)[i].Run = run
	}
	(*s)[i].Spans.Add(x)
	return i
}

// AddAll adds the tickets of another set.
func (s *Set) AddAll(other Set) {
	for _, r := range other {
		for _, x := range r.Spans {
			s.AddSpan(r.Run, x)
		}
	}
}

// CopyLatest returns a copy that has only the latest runs, and the latest spans of each.
func (s Set) CopyLatest(runs, spans int) (part Set) {
	for _, r := range s {
		if len(r.Spans) > 0 {
			part = append(part, RunSpans{r.Run, slices.Clone(r.Spans[max(len(r.Spans)-spans, 0):])})
		}
	}
	slices.SortFunc(part, func(a, b RunSpans) int { return cmp.Compare(a.Spans.Latest(), b.Spans.Latest()) })
	return slices.Delete(part, 0, max(len(part)-runs, 0))
}

// Within returns a copy that has only the tickets within a span of time.
func (s Set) Within(limit Span) (part Set) {
	for _, r := range s {
		for _, x := range r.Spans {
			if x = (Span{max(x.After, limit.After), min(x.Until, limit.Until)}); x.After < x.Until {
				part.AddSpan(r.Run, x)
			}
		}
	}
	return part
}

// Latest returns the highest time, or 0.
func (s Set) Latest() (t Time) {
	for _, r := range s {
		t = max(t, r.Spans.Latest())
	}
	return t
}

// AppendBinary appends the encoding that ReadSet reads.
func (s Set) AppendBinary(b []byte) []byte {
	b = fields.AppendNumbers(b, uint64(len(s)))
	for _, r := range s {
		b = r.Spans.AppendBinary(fields.AppendNumbers(b, uint64(r.Run)))
	}
	return b
}

// ReadSet reads a set of tickets.
func ReadSet(r *fields.Reader) (s Set) {
	for range r.Count() {
		s = append(s, RunSpans{Run(r.Number()), ReadSpans(r)})
	}
	return s
}
