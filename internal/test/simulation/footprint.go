package simulation

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"regexp"
	"runtime"
	"time"
)

// Quantity is something that a node keeps.
type Quantity string

// The quantities of a Footprint.
const (
	// StoredRecords and StoredBytes are those of the message store, without its notes.
	StoredRecords Quantity = "stored records"
	StoredBytes   Quantity = "stored bytes"
	// StoredNotes are the tickets that queues and former members have seen, and the counters of groups.
	StoredNotes Quantity = "stored notes"
	NoteBytes   Quantity = "bytes of notes"
	// TakenSegments are those from which the node has dispatched jobs during the last outage of another one. Each has a note.
	TakenSegments   Quantity = "taken segments"
	JournalCommands Quantity = "journalled commands"
	Tombstones      Quantity = "tombstones"
	Sessions        Quantity = "sessions"
	MetadataBytes   Quantity = "bytes of metadata"
	Groups          Quantity = "groups"
	Goroutines      Quantity = "goroutines"
)

// Footprint has the size of each Quantity.
type Footprint map[Quantity]int

// MeasureFootprint returns the highest value of each quantity among the running nodes, and the goroutines of the whole simulation.
func (c *Cluster) MeasureFootprint() (Footprint, error) {
	largest := Footprint{Goroutines: countGoroutines()}
	for _, n := range c.Nodes {
		f, err := n.measureFootprint()
		if err != nil {
			return nil, err
		}
		for q, size := range f {
			largest[q] = max(largest[q], size)
		}
	}
	return largest, nil
}

func (n *Node) measureFootprint() (Footprint, error) {
	p, ok := n.Inspect()
	if !ok {
		return Footprint{}, nil
	}
	var snapshot bytes.Buffer
	view := p.Meta.View()
	err := view.WriteSnapshot(&snapshot, func(int) error { return nil })
	f := Footprint{
		JournalCommands: p.Meta.Status().Overlay, Tombstones: view.CountTombstones(), Sessions: view.SessionCount(),
		MetadataBytes: snapshot.Len(), Groups: len(p.Groups.Reports()),
	}
	return f, errors.Join(err, n.readRecords(func(key, value []byte) {
		records, size := StoredRecords, StoredBytes
		if key[0] == noteKind {
			records, size = StoredNotes, NoteBytes
		}
		f[records]++
		f[size] += len(key) + len(value)
		if bytes.Contains(key, []byte("\x00taken")) {
			f[TakenSegments]++
		}
	}))
}

// The first byte of a key names its kind; see package msgstore.
const redoKind, noteKind = 'j', 'u'

// readRecords pauses the store for a moment, because that gives the young messages and records their keys.
func (n *Node) readRecords(fn func(key, value []byte)) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	paused, err := n.Parts().Store.Pause(ctx, 0)
	if err == nil {
		paused.Close()
	}
	for kind := byte('a'); kind <= 'z' && err == nil; kind++ {
		if kind != redoKind {
			err = n.Parts().Store.Records([]byte{kind}, func(key, value []byte) error {
				fn(key, value)
				return nil
			})
		}
	}
	return err
}

// DescribeStore lists the first keys of the message store, for the reader of a failure.
func (n *Node) DescribeStore() string {
	var keys []string
	if err := n.readRecords(func(key, _ []byte) { keys = append(keys, string(key)) }); err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%s has the keys %q", n.Name, keys[:min(len(keys), 20)])
}

var bubbleLabel = regexp.MustCompile(`synctest bubble \d+\]`)

// countGoroutines counts those in the caller's bubble, because other simulations run at the same time.
func countGoroutines() int {
	for size := 1 << 20; ; size *= 4 {
		stacks := make([]byte, size)
		if n := runtime.Stack(stacks, true); n < size {
			return bytes.Count(stacks[:n], bubbleLabel.Find(stacks)) // the caller is the first
		}
	}
}
