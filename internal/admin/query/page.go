package query

import (
	"container/heap"
	"encoding/base64"
	"encoding/binary"
	"hash/fnv"
	"slices"

	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
)

// position is where a page ends: at the repeats-th row that compares equal to
// row. before counts the rows of all pages up to there, total those of the whole list, if they have been
// counted: so only the first page has to.
type position struct {
	row                    proto.Message
	repeats, before, total uint64
}

// A page token has a format byte, a hash of the request and of the fields after it (8 bytes), repeats and
// before as varints, total with formatTotal, and the row.
const (
	formatToken = 1
	formatTotal = 2
)

// token encodes a position for the next page of the same request.
func (q *query) token(p *position, req request) (string, error) {
	format, place := byte(formatToken), binary.AppendUvarint(binary.AppendUvarint(nil, p.repeats), p.before)
	if p.total > 0 {
		format, place = formatTotal, binary.AppendUvarint(place, p.total)
	}
	place, err := proto.MarshalOptions{Deterministic: true}.MarshalAppend(place, p.row)
	b := binary.BigEndian.AppendUint64([]byte{format}, hashRequest(req, place))
	return base64.RawURLEncoding.EncodeToString(append(b, place...)), err
}

func (q *query) parseToken(req request) (*position, error) {
	if req.GetPageToken() == "" {
		return nil, nil //nolint:nilnil // the first page begins nowhere
	}
	bad := apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT,
		"invalid page token: use it with the same fields, filters and order as the request that returned it", "argument", "page-token")
	b, err := base64.RawURLEncoding.DecodeString(req.GetPageToken())
	if err != nil || len(b) < 9 || b[0] != formatToken && b[0] != formatTotal || binary.BigEndian.Uint64(b[1:]) != hashRequest(req, b[9:]) {
		return nil, bad
	}
	p := &position{row: q.schema.row.New().Interface()}
	numbers := []*uint64{&p.repeats, &p.before}
	if b[0] == formatTotal {
		numbers = append(numbers, &p.total)
	}
	b = b[9:]
	for _, n := range numbers {
		v, size := binary.Uvarint(b)
		if size <= 0 {
			return nil, bad
		}
		*n, b = v, b[size:]
	}
	if err := proto.Unmarshal(b, p.row); err != nil {
		return nil, bad
	}
	return p, nil
}

// hashRequest ties a page token to its request and its position, so that a token that was changed or belongs
// to another request is refused.
func hashRequest(req request, place []byte) uint64 {
	h := fnv.New64a()
	add := func(s string) {
		_, _ = h.Write(binary.AppendUvarint(nil, uint64(len(s))))
		_, _ = h.Write([]byte(s))
	}
	for _, f := range req.GetFields() {
		add(f)
	}
	for _, f := range req.GetFilters() {
		add("filter" + f.GetField())
		add(f.GetOperator().String() + f.GetValue())
	}
	for _, o := range req.GetOrderBy() {
		add("order" + o.GetField())
		if o.GetDescending() {
			add("descending")
		}
	}
	_, _ = h.Write(place)
	return h.Sum64()
}

// selection takes the rows of one source that pass the filters and emits, in
// order, those of the page: behind q.after, q.limit at most. It counts all that
// are behind.
type selection struct {
	q              *query
	emit           func(proto.Message) error
	skipped        uint64 // rows that compare equal to q.after
	total, emitted uint64
	kept           rowHeap // of a sorted query
	keptBytes      int
}

func newSelection(q *query, emit func(proto.Message) error) *selection {
	return &selection{q: q, emit: emit, kept: rowHeap{compare: q.compare}}
}

func (s *selection) add(row proto.Message) error {
	if a := s.q.after; a != nil {
		switch c := s.q.compare(row, a.row); {
		case c < 0:
			return nil
		case c == 0 && s.skipped < a.repeats:
			s.skipped++
			return nil
		}
	}
	s.total++
	if s.q.sorted {
		return s.keep(row)
	}
	if s.emitted >= s.q.limit {
		return nil
	}
	s.emitted++
	return s.emit(row)
}

// passOver counts a row that comes behind all that the page has room for, and reports whether
// it does.
func (s *selection) passOver(row proto.Message) bool {
	isFull := s.q.sorted && s.q.after == nil && uint64(s.kept.Len()) >= s.q.limit
	if !isFull || s.q.compare(row, s.kept.items[0].row) <= 0 {
		return false
	}
	s.total++
	return true
}

// count takes the number of rows that pass and are behind those that were
// added, if they are not wanted themselves.
func (s *selection) count(rows int) bool {
	if s.q.sorted || s.emitted < s.q.limit {
		return false
	}
	s.total += uint64(rows)
	return true
}

// isDone reports whether the page is full and nothing has to be counted behind it.
func (s *selection) isDone() bool {
	return !s.q.sorted && s.q.isCounted() && s.total > s.q.limit
}

// keep keeps row if it is among the first q.limit ones.
func (s *selection) keep(row proto.Message) error {
	item := rowItem{row: row, at: s.total}
	isFull := uint64(s.kept.Len()) >= s.q.limit
	if isFull && s.kept.order(item, s.kept.items[0]) > 0 {
		return nil
	}
	if s.q.MaxBytes > 0 && s.q.schema.ownsPayloads {
		item.size = proto.Size(row)
	}
	if s.keptBytes += item.size; isFull {
		s.keptBytes -= s.kept.items[0].size
		s.kept.items[0] = item
		heap.Fix(&s.kept, 0)
	} else {
		heap.Push(&s.kept, item)
	}
	if s.keptBytes > s.q.MaxBytes {
		return s.q.Refuse("the rows to be sorted", "request fewer rows, or omit the field payload")
	}
	return nil
}

// close emits the rows that had to be sorted.
func (s *selection) close() error {
	slices.SortFunc(s.kept.items, s.kept.order)
	for _, item := range s.kept.items {
		s.emitted++
		if err := s.emit(item.row); err != nil {
			return err
		}
	}
	return nil
}

// rowItem is a row and when it came, which decides between equal ones.
type rowItem struct {
	row  proto.Message
	at   uint64
	size int // 0 unless the size of all rows is limited
}

// rowHeap has its last row on top.
type rowHeap struct {
	items   []rowItem
	compare func(a, b proto.Message) int
}

func (h *rowHeap) order(a, b rowItem) int {
	if c := h.compare(a.row, b.row); c != 0 {
		return c
	}
	if a.at < b.at {
		return -1
	}
	return 1
}

func (h *rowHeap) Len() int           { return len(h.items) }
func (h *rowHeap) Less(i, j int) bool { return h.order(h.items[i], h.items[j]) > 0 }
func (h *rowHeap) Swap(i, j int)      { h.items[i], h.items[j] = h.items[j], h.items[i] }
func (h *rowHeap) Push(x any)         { h.items = append(h.items, x.(rowItem)) } //nolint:forcetypeassert // only keep pushes
func (h *rowHeap) Pop() any {
	last := h.items[len(h.items)-1]
	h.items = h.items[:len(h.items)-1]
	return last
}

// outlet sends the rows of a page, which come in order, and knows where it
// ends.
type outlet struct {
	q       *query
	emit    func(proto.Message) error
	shown   uint64
	pending proto.Message // the last row, not emitted yet: the next is compared with it
	same    uint64        // rows up to it that compare equal to it
	last    proto.Message // the fields of it that compare needs, once closed
}

func newOutlet(q *query, emit func(proto.Message) error) *outlet {
	return &outlet{q: q, emit: emit}
}

// isFull reports whether the page has its rows.
func (o *outlet) isFull() bool { return o.shown >= o.q.limit }

func (o *outlet) add(row proto.Message) error {
	if o.isFull() {
		return nil
	}
	o.shown++
	before := o.pending
	switch {
	case before == nil && o.q.after != nil && o.q.compare(o.q.after.row, row) == 0:
		o.same = o.q.after.repeats + 1
	case before != nil && o.q.compare(before, row) == 0:
		o.same++
	default:
		o.same = 1
	}
	o.pending = row
	return o.release(before)
}

// release emits a row without the fields that were not requested.
func (o *outlet) release(row proto.Message) error {
	if row == nil {
		return nil
	}
	m := row.ProtoReflect()
	for _, fd := range o.q.strip {
		m.Clear(fd)
	}
	if err := o.q.limitPayload(row); err != nil {
		return err
	}
	return o.emit(row)
}

// close emits the last row.
func (o *outlet) close() error {
	if o.pending == nil {
		return nil
	}
	from := o.pending.ProtoReflect()
	to := from.New()
	for _, k := range o.q.order {
		if from.Has(k.fd) {
			to.Set(k.fd, from.Get(k.fd))
		}
	}
	o.last = to.Interface()
	return o.release(o.pending)
}

// before is the number of rows of former pages.
func (o *outlet) before() uint64 {
	if o.q.after == nil {
		return 0
	}
	return o.q.after.before
}

// total returns the number of rows of all pages. rest is the number from the beginning of this page
// on, or only more than the page has if the rows are counted already.
func (o *outlet) total(rest uint64) uint64 {
	total := o.before() + rest
	if o.q.isCounted() && o.shown < rest {
		total = max(total, o.q.after.total)
	}
	return total
}

// next returns the token for the rows behind the page, "" if rest, the number
// of rows from its beginning, has no more. total is 0 if the rows have not been counted.
func (o *outlet) next(rest, total uint64, req request) (string, error) {
	if o.shown >= rest || o.last == nil {
		return "", nil
	}
	return o.q.token(&position{row: o.last, repeats: o.same, before: o.before() + o.shown, total: total}, req)
}

// page describes the end of a page.
type page struct {
	shown, total, before uint64
	next                 string
}

// page emits the rows of one page out of those that fill gives to a selection.
func (q *query) page(req request, emit func(proto.Message) error, fill func(*selection) error) (page, error) {
	out := newOutlet(q, emit)
	sel := newSelection(q, out.add)
	for _, step := range []func() error{func() error { return fill(sel) }, sel.close, out.close} {
		if err := step(); err != nil {
			return page{}, err
		}
	}
	total := out.total(sel.total)
	next, err := out.next(sel.total, total, req)
	return page{shown: out.shown, total: total, before: out.before(), next: next}, err
}

// isCounted reports whether a former page has counted all rows.
func (q *query) isCounted() bool { return q.after != nil && q.after.total > 0 }

// afterRow is the row behind which the page begins, nil for the first page.
func (q *query) afterRow() proto.Message {
	if q.after == nil {
		return nil
	}
	return q.after.row
}
