package group

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// A group that keeps the order of its topics needs its copies in the order of the history, which has parts on all nodes. Each node
// therefore sends its part to one node, which merges them. A part is a series of pages. A page has its length, the numbers of messages
// that follow it and that were missed, and its messages. The first page has no messages, and nothing follows the last one.

// SendHistory implements groupinfo.Histories.
func (m *Manager) SendHistory(ctx context.Context, c groupinfo.Copy, to io.Writer) error {
	if !m.copying.TryRLock() {
		return errLeaving
	}
	defer m.copying.RUnlock()
	r, err := m.openHistory(c.From, c.Period, "")
	if err != nil {
		return err
	}
	err = writePage(to, r, nil)
	for err == nil && r.countLeft() > 0 {
		entries, readErr := r.readNext()
		entries = slices.DeleteFunc(entries, func(e historyEntry) bool { return c.Topic != "" && !topic.Match(c.Topic, e.Message.Topic) })
		err = cmp.Or(writePage(to, r, entries), readErr, ctx.Err())
	}
	return err
}

func writePage(to io.Writer, r *historyReader, entries []historyEntry) error {
	b := fields.AppendNumbers(make([]byte, 4), uint64(r.countLeft()), uint64(r.missed), uint64(len(entries)))
	for _, e := range entries {
		b = msgstore.AppendEntry(fields.AppendNumbers(b, e.Seq, e.before), &e.Entry)
		b = fields.AppendStrings(b, e.segmentID, string(e.Message.AppendBinary(nil)))
	}
	binary.BigEndian.PutUint32(b, uint32(len(b)-4))
	_, err := to.Write(b)
	return err
}

// mergedParts is a copySource for Copy.Parts.
type mergedParts []*sentPart

// sentPart reads the output of SendHistory.
type sentPart struct {
	from         io.Reader
	page         []historyEntry
	left, missed int
}

func openParts(readers []io.Reader) (parts mergedParts, _ error) {
	for _, r := range readers {
		from := bufio.NewReader(r)
		if _, err := from.Peek(1); errors.Is(err, io.EOF) { // the caller knows why
			continue
		}
		p := &sentPart{from: from}
		if err := p.readPage(); err != nil {
			return nil, err
		}
		parts = append(parts, p)
	}
	return parts, nil
}

// readPage fails if the part ends early, because the messages of the others would then overtake its rest.
func (p *sentPart) readPage() error {
	var size uint32
	var encoded bytes.Buffer
	err := binary.Read(p.from, binary.BigEndian, &size)
	if err == nil {
		_, err = io.CopyN(&encoded, p.from, int64(size))
	}
	if err == nil {
		err = p.decodePage(&fields.Reader{Rest: encoded.Bytes()})
	}
	if err != nil {
		return fmt.Errorf("a node has stopped sending its part of the history: %w", err)
	}
	return nil
}

func (p *sentPart) decodePage(r *fields.Reader) (err error) {
	left, missed := int(r.Number()), int(r.Number())
	page := make([]historyEntry, r.Count())
	for i := range page {
		e := &page[i]
		e.Seq, e.before = r.Number(), r.Number()
		e.Entry, e.segmentID = msgstore.ReadEntry(r), r.Text()
		e.Message, err = message.Decode([]byte(r.Text()))
		if err != nil {
			return err
		}
	}
	if r.Err == nil {
		p.page = page
		p.left, p.missed = left, missed
	}
	return r.Err
}

func (parts mergedParts) readNext() (entries []historyEntry, _ error) {
	for size := 0; len(entries) < disklist.PageSize && size < msgstore.PageBytes; {
		var oldest *sentPart
		for _, p := range parts {
			if len(p.page) == 0 && p.left > 0 { // the caller reports its progress between two pages
				return entries, p.readPage()
			}
			if len(p.page) > 0 && (oldest == nil || p.page[0].Entry.Job.Since < oldest.page[0].Entry.Job.Since) {
				oldest = p
			}
		}
		if oldest == nil {
			break
		}
		size += oldest.page[0].Message.Size()
		entries, oldest.page = append(entries, oldest.page[0]), oldest.page[1:]
	}
	return entries, nil
}

func (parts mergedParts) countLeft() (n int) {
	for _, p := range parts {
		n += len(p.page) + p.left
	}
	return n
}

func (parts mergedParts) countMissed() (n int) {
	for _, p := range parts {
		n += p.missed
	}
	return n
}
