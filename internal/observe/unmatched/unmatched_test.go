package unmatched

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

func findRow(r Report, topic string) Row {
	if i := slices.IndexFunc(r.Rows, func(row Row) bool { return row.Topic == topic }); i >= 0 {
		return r.Rows[i]
	}
	return Row{}
}

func TestSteadyMessagesAreCountedExactly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tally, since := New(), time.Now()
		for i := range 5000 {
			time.Sleep(2 * period / samplesPerStep)
			tally.Add(&message.Message{Topic: "a", Publisher: strconv.Itoa(i)})
		}
		time.Sleep(period)
		tally.Add(&message.Message{Topic: "$SYS/uptime"})
		tally.Add(&message.Message{Mountpoint: "m", Topic: "a"})
		want := Report{Since: since, Total: 5001, Rows: []Row{
			{Key: Key{"m", "a"}, Messages: 1, Last: time.Now()},
			{Key: Key{"", "a"}, Messages: 5000, Last: time.Now().Add(-period), ClientID: "4999"},
		}}
		if diff := cmp.Diff(want, tally.Report()); diff != "" {
			t.Error(diff)
		}
	})
}

// A million different topics take neither memory nor time, and hide neither a frequent topic nor a rare one that follows them.
func TestFloodOfDifferentTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const flood = 1_000_000
		tally := New()
		m, frequent := &message.Message{}, &message.Message{Topic: "frequent"}
		topics := strings.Repeat("x", 500) // its prefixes in 2,000 mountpoints are a million topics
		mountpoints := make([]string, flood/500)
		for i := range mountpoints {
			mountpoints[i] = strconv.Itoa(i)
		}
		allocations := testing.AllocsPerRun(1, func() { // it runs twice
			for i := range flood {
				m.Mountpoint, m.Topic = mountpoints[i/500], topics[:1+i%500]
				tally.Add(m)
				if i%4 == 0 {
					tally.Add(frequent)
				}
			}
		})
		if allocations > flood/100 {
			t.Errorf("%v allocations: the table has seen far more than a sample", allocations)
		}
		time.Sleep(2 * period)
		for range 7 {
			tally.Add(&message.Message{Topic: "rare"})
		}
		r := tally.Report()
		if r.Total != 2*(flood+flood/4)+7 || len(r.Rows) != MaxTopics || len(tally.byKey) != MaxTopics || !r.IsTruncated {
			t.Errorf("total %d, %d rows, %d keys, truncated: %v", r.Total, len(r.Rows), len(tally.byKey), r.IsTruncated)
		}
		if row := findRow(r, "frequent"); row.Messages < flood/4 || row.Messages > flood || !row.IsApproximate { // more than six deviations
			t.Errorf("the frequent topic has had %d messages: %+v", flood/2, row)
		}
		if row := findRow(r, "rare"); row.Messages != 7 {
			t.Errorf("the rare topic has had 7 messages: %+v", row)
		}
	})
}

func TestLongTextsAreCut(t *testing.T) {
	tally, long := New(), "x"+strings.Repeat("é", 30_000)
	tally.Add(&message.Message{Topic: long, Publisher: long})
	row, want := tally.Report().Rows[0], long[:maxText-1]+"…"
	if row.Topic != want || row.ClientID != want {
		t.Errorf("%d and %d bytes, want %d", len(row.Topic), len(row.ClientID), len(want))
	}
}

func BenchmarkAddDifferentTopics(b *testing.B) {
	tally, messages := New(), make([]message.Message, 1<<16)
	for i := range messages {
		messages[i].Topic = "devices/" + strconv.Itoa(i)
	}
	for i := 0; b.Loop(); i++ {
		tally.Add(&messages[i%len(messages)])
	}
}
