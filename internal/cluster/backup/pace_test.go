package backup

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestPacerKeepsTheRate(t *testing.T) {
	const total = 4<<20 + 2*paceStep // the first two steps do not wait
	for name, c := range map[string]struct {
		bytesPerSecond uint64
		recordSize     int
		want           time.Duration
	}{
		"empty records": {1 << 20, 0, 4 * time.Second},
		"one record":    {1 << 20, total - recordCost, 4 * time.Second},
		"no limit":      {0, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p, began, pauses := newPacer(c.bytesPerSecond), time.Now(), 0
				for range total / (c.recordSize + recordCost) {
					if err := p.addRecord(t.Context(), c.recordSize, func() error { pauses++; return nil }); err != nil {
						t.Fatal(err)
					}
				}
				if took := time.Since(began).Round(time.Millisecond); took != c.want || pauses != total/paceStep {
					t.Errorf("took %v with %d pauses, want %v with %d", took, pauses, c.want, total/paceStep)
				}
			})
		})
	}
}
