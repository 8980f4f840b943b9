package console

import (
	"context"
	"io/fs"
	"log/slog"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
)

// memoryFile is a File.
type memoryFile struct{ content []byte }

func (f *memoryFile) Read() ([]byte, error) {
	if f.content == nil {
		return nil, fs.ErrNotExist
	}
	return f.content, nil
}

func (f *memoryFile) Write(content []byte) error {
	f.content = content
	return nil
}

func newRecorder(f File) *Recorder {
	c := NewRecorder(f, slog.New(slog.DiscardHandler))
	c.Enable()
	return c
}

type histories = map[string]*pb.MetricHistory

// history is one metric, sampled every ten seconds.
func history(kind pb.MetricType, values ...int64) *pb.MetricHistory {
	h := &pb.MetricHistory{Series: []*pb.MetricSeries{{Name: "m", Type: kind, Values: values}}}
	for i := range values {
		h.Times = append(h.Times, int64(i)*chartStep.Milliseconds())
	}
	return h
}

func gauge(values ...int64) *pb.MetricHistory {
	return history(pb.MetricType_METRIC_TYPE_GAUGE, values...)
}

// endOfStep returns the last millisecond of a step, counted from midnight.
func endOfStep(n int) time.Time {
	return time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC).Add(time.Duration(n+1)*chartStep - time.Millisecond)
}

func twoNodes() *pb.ShowClusterResponse {
	return &pb.ShowClusterResponse{Node: "n1", Members: []*pb.Member{{Node: "n1"}, {Node: "n2"}}}
}

// expectTotals compares the last points of the cluster's line. -1 stands for a gap.
func expectTotals(t *testing.T, w window, want ...int) {
	t.Helper()
	values := w.sum("", "", peak, "m").Values
	var got []int
	for _, v := range values[len(values)-len(want):] {
		if math.IsNaN(v) {
			v = -1
		}
		got = append(got, int(math.Round(v)))
	}
	if !slices.Equal(got, want) {
		t.Errorf("the chart ends with %v, want %v", got, want)
	}
}

func TestRatesOfCounters(t *testing.T) {
	c, h := newRecorder(&memoryFile{}), history(pb.MetricType_METRIC_TYPE_COUNTER, 100, 200, 400, 50, 50) // it was reset
	c.record(endOfStep(4), histories{"n1": h})
	expectTotals(t, c.read(twoNodes(), chooseRange("1h", 0), endOfStep(4)), -1, 10, 20, 5, 0)
}

func TestChartsKeepThePastOfANodeThatDiesAndRestarts(t *testing.T) {
	c, hour := newRecorder(&memoryFile{}), chooseRange("1h", 0)
	c.record(endOfStep(2).Add(-time.Second), histories{"n1": gauge(10, 10, 10), "n2": gauge(30, 30, 30)})
	c.record(endOfStep(2), histories{"n1": gauge(10, 10, 40), "n2": nil}) // its clients must not count twice
	c.record(endOfStep(4), histories{"n1": gauge(10, 10, 40, 40, 40)})
	c.record(endOfStep(5), histories{"n1": gauge(10, 10, 40, 40, 40, 40), "n2": gauge(1)})
	w := c.read(twoNodes(), hour, endOfStep(5))
	expectTotals(t, w, -1, 40, 40, 40, 40, 40, 41)
	if shaded := w.isIncomplete[len(w.isIncomplete)-4:]; !slices.Equal(shaded, []bool{false, true, true, false}) || !slices.Equal(w.missing, []string{"n2"}) {
		t.Errorf("shaded: %v, missing: %v", shaded, w.missing)
	}
}

func TestARemovedNodeKeepsItsPastAndIsNotMissing(t *testing.T) {
	c := newRecorder(&memoryFile{})
	c.record(endOfStep(0), histories{"n1": gauge(1), "n3": gauge(2)})
	c.record(endOfStep(1), histories{"n1": gauge(1, 1)})
	w := c.read(twoNodes(), chooseRange("5m", 0), endOfStep(1))
	if expectTotals(t, w, 3, 1); w.missing != nil {
		t.Errorf("missing: %v", w.missing)
	}
}

func TestChartsBeginWithTheConsolesOwnNode(t *testing.T) {
	c := newRecorder(&memoryFile{})
	c.record(endOfStep(2), histories{"n1": gauge(1), "n2": gauge(5, 5, 5)})
	expectTotals(t, c.read(twoNodes(), chooseRange("5m", 0), endOfStep(2)), -1, -1, 6)
}

func TestLongRangesKeepPeaksAndForgetAfterADay(t *testing.T) {
	c, day := newRecorder(&memoryFile{}), chooseRange("24h", 0)
	c.record(endOfStep(2), histories{"n1": gauge(1, 9, 1), "n2": gauge(0)})
	c.record(endOfStep(24), histories{"n1": gauge(2)})
	expectTotals(t, c.read(twoNodes(), day, endOfStep(24)), -1, 9, 2)
	later := endOfStep(3 * int(keptSteps))
	c.record(later.Add(-23*time.Hour), histories{"n1": gauge(3)})
	c.record(later.Add(-2*time.Hour), histories{"n1": gauge(3)})
	c.record(later.Add(2*time.Hour), histories{"n1": gauge(4)})
	if len(c.tracks) != 1 || len(c.tracks["n1"].Values["m"]) != int(keptSteps) {
		t.Errorf("%d tracks, %d steps", len(c.tracks), len(c.tracks["n1"].Values["m"]))
	}
}

func TestRecordingContinuesAfterTheClockIsSetBack(t *testing.T) {
	file := &memoryFile{}
	c := newRecorder(file)
	c.record(endOfStep(100), histories{"n1": gauge(1, 2)})
	if err := c.save(); err != nil {
		t.Fatal(err)
	}
	c = newRecorder(file)
	c.record(endOfStep(5), histories{"n1": gauge(7)})
	expectTotals(t, c.read(twoNodes(), chooseRange("5m", 0), endOfStep(5)), -1, 7)
}

func TestDefaultRangeFitsTheRecording(t *testing.T) {
	for steps, want := range map[int]string{0: "5m", 30: "5m", 31: "15m", 91: "1h", 9000: "1h"} {
		if got := chooseRange("nonsense", steps).Key; got != want {
			t.Errorf("%d steps: %s, want %s", steps, got, want)
		}
	}
}

func TestRecorderRunsWithoutVisitorsAndSurvivesARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn := newConsole(&api{}, nil, 1).Connect(admin.Identity{}, "")
		file := &memoryFile{content: []byte("damaged")}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute+time.Second)
		defer cancel()
		newRecorder(file).Run(ctx, conn)
		w := newRecorder(file).read(twoNodes(), chooseRange("5m", 0), time.Now())
		if l := w.sum("", "", mean, droppedMetric); l.Now != 2 || math.IsNaN(l.Values[len(l.Values)-6]) {
			t.Errorf("%+v", l)
		}
	})
}

func TestChartsKeepThePartnersPastAfterAnEarlyCrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := &memoryFile{}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go newRecorder(file).Run(ctx, newConsole(&api{}, keyRing(), 1).Connect(admin.Identity{}, ""))
		time.Sleep(chartStep + time.Second)
		synctest.Wait()
		restarted := newRecorder(&memoryFile{content: file.content})
		now := time.Now().Add(2 * chartStep)
		restarted.record(now, histories{"n1": gauge(1), "n2": gauge(5, 5, 5)})
		expectTotals(t, restarted.read(twoNodes(), chooseRange("5m", 0), now), 5, 6)
	})
}
