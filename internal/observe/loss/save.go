package loss

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"errors"
	"io"
	"slices"
)

// savedLedger is the stored form of a Ledger, as compressed JSON. The checksum of gzip reveals damage.
type savedLedger struct {
	savedHistory // of the day
	// Month is absent in the files of releases before 0.7, which also ignore it.
	Month *savedHistory
	Disks []Disk
}

type savedHistory struct {
	All             savedSeries
	Clients, Topics savedTable
}

type savedTable struct {
	Full bool
	Rows []savedRow
}

type savedRow struct {
	Key     Key
	Entered uint32
	Series  savedSeries
}

type savedSeries struct{ Minutes, Quarters []savedCell }

// savedCell names its reason, because the numbers may differ between versions.
type savedCell struct {
	At       uint32
	Reason   string
	Messages uint64
	Offset   uint16
}

// Changes returns a number that grows with each recorded loss.
func (l *Ledger) Changes() uint64 { return l.changes.Load() }

// Encode returns the counts in the form that Restore reads.
func (l *Ledger) Encode() ([]byte, error) {
	l.mu.Lock()
	saved := savedLedger{savedHistory: l.day.save(), Month: new(l.month.save()), Disks: l.disksSince(MaxSince)}
	l.mu.Unlock()
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	err := errors.Join(json.NewEncoder(w).Encode(saved), w.Close())
	return b.Bytes(), err
}

// Restore replaces the counts with those of an earlier process. Observers are not called. After an error nothing has changed.
func (l *Ledger) Restore(encoded []byte) error {
	r, err := gzip.NewReader(bytes.NewReader(encoded))
	if err != nil {
		return err
	}
	text, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	var saved savedLedger
	if err := json.Unmarshal(text, &saved); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.day = saved.restore(l.day.scale)
	l.month = cmp.Or(saved.Month, &saved.savedHistory).restore(l.month.scale)
	l.disks = saved.Disks
	return nil
}

func (h *history) save() savedHistory {
	return savedHistory{All: h.all.save(), Clients: h.clients.save(), Topics: h.topics.save()}
}

// restore leaves the ranking of the rows to the next loss.
func (s *savedHistory) restore(sc scale) history {
	return history{scale: sc, all: s.All.restore(), clients: s.Clients.restore(sc), topics: s.Topics.restore(sc)}
}

func (t *table) save() savedTable {
	saved := savedTable{Full: t.full}
	for _, e := range t.heap {
		saved.Rows = append(saved.Rows, savedRow{e.key, e.entered, e.series.save()})
	}
	return saved
}

func (s savedTable) restore(sc scale) table {
	t := newTable(sc)
	for _, row := range s.Rows {
		e := t.enter(row.Key, 0)
		e.entered, e.series = row.Entered, row.Series.restore()
		t.replacedAt = max(t.replacedAt, row.Entered)
	}
	t.full = t.full || s.Full
	return t
}

func (s *series) save() savedSeries { return savedSeries{saveCells(s.minutes), saveCells(s.periods)} }

func (s savedSeries) restore() series {
	return series{restoreCells(s.Minutes), restoreCells(s.Quarters)}
}

func saveCells(cells []cell) (saved []savedCell) {
	for _, c := range cells {
		saved = append(saved, savedCell{c.at, c.reason.String(), c.n, c.offset})
	}
	return saved
}

// restoreCells skips reasons that only a later version knows.
func restoreCells(saved []savedCell) (cells []cell) {
	for _, c := range saved {
		if i := slices.Index(names[:], c.Reason); i >= 0 {
			cells = append(cells, cell{c.At, Reason(i), c.Offset, c.Messages})
		}
	}
	return cells
}
