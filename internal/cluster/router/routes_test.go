package router

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// A batch has routes of one kind. The others stay in order, and the many behind the batch are not
// copied.
func TestTakeBatch(t *testing.T) {
	w := newWorld(t, nil)
	c := &w.clean
	c.announcers = maxAnnouncers // none is started
	var all, cleared []routeKey
	for i := range 4 * maxBatchFilters {
		key, rt := routeKey{filter: fmt.Sprint(i)}, &route{subscribers: 1}
		if i%100 == 50 {
			rt.subscribers = 0
			cleared = append(cleared, key)
		}
		c.routes[key], all = rt, append(all, key)
	}
	last := &all[len(all)-1]
	c.unannounced = all
	batch, filters := c.takeBatch()
	if !batch.present || len(filters) != maxBatchFilters || filters[50] != "51" {
		t.Fatalf("the first batch is %+v with %d filters, the 51st is %s", batch, len(filters), filters[50])
	}
	if left := len(c.unannounced); left != 3*maxBatchFilters || &c.unannounced[left-1] != last {
		t.Errorf("%d routes are left, or all were copied", left)
	}
	if first := c.unannounced[:10]; !slices.Equal(first, cleared[:10]) {
		t.Errorf("the next routes are %v", first)
	}
	if batch, filters = c.takeBatch(); batch.present || len(filters) != len(cleared) {
		t.Errorf("the second batch is %+v with %d filters, want %d", batch, len(filters), len(cleared))
	}
}

// However many sessions subscribe, each waits little longer than a command takes, and one command serves
// several.
func TestAnnouncersTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, nil)
		const command, sessions = 5 * time.Millisecond, 1000
		for i := range sessions { // connect is not safe for concurrent use
			w.connect(clientID(fmt.Sprint(i)), false)
		}
		w.meta.visible = func() { time.Sleep(command) }
		began := time.Now()
		var wg sync.WaitGroup
		for i := range sessions {
			wg.Go(func() { w.subscribe(t, fmt.Sprint(i), message.Subscription{Filter: fmt.Sprint("f/", i)}) })
			time.Sleep(20 * time.Microsecond)
		}
		wg.Wait()
		if d := time.Since(began) - sessions*20*time.Microsecond; d > 2*command || len(w.meta.batches) > sessions/5 {
			t.Errorf("the last sessions waited for %v, with %d commands", d, len(w.meta.batches))
		}
	})
}
