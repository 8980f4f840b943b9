package rollout

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func newSet(wanted, pods, updated, ready int) (s statefulSet) {
	s.Spec.Replicas, s.Status.Replicas, s.Status.UpdatedReplicas, s.Status.ReadyReplicas = wanted, pods, updated, ready
	return s
}

func changeSpec(s statefulSet) statefulSet {
	s.Metadata.Generation++
	return s
}

func TestChooseStep(t *testing.T) {
	done, stuck, restarting := newSet(2, 2, 2, 2), newSet(2, 2, 1, 1), newSet(2, 2, 0, 2)
	outdated, down := newSet(1, 1, 0, 1), newSet(1, 1, 0, 0)
	for name, c := range map[string]struct {
		data, witness statefulSet
		unreadyFor    time.Duration
		want          step
	}{
		"the data nodes are updated":          {done, outdated, 0, stopWitness},
		"a data node cannot start":            {stuck, outdated, 0, awaitData},
		"the last data node is not ready":     {newSet(2, 2, 2, 1), outdated, 0, awaitData},
		"one data node is updated":            {newSet(2, 2, 1, 2), outdated, 0, awaitData},
		"the status of the data nodes is old": {changeSpec(done), outdated, 0, awaitData},
		"there are no data nodes":             {newSet(0, 0, 0, 0), outdated, 0, awaitData},
		"a removed data node still runs":      {newSet(2, 3, 2, 2), outdated, 0, awaitData},
		"the witness restarts":                {restarting, down, downAfter / 2, awaitData},
		"the witness is down":                 {restarting, down, downAfter, stopWitness},
		"the witness and a node are down":     {stuck, down, downAfter, awaitData},
		"the witness stops":                   {done, newSet(0, 1, 0, 1), 0, awaitStop},
		"the witness has stopped":             {stuck, newSet(0, 0, 0, 0), 0, startWitness},
		"the new witness has no pod":          {done, newSet(1, 0, 0, 0), 0, awaitWitness},
		"the new witness cannot start":        {done, newSet(1, 1, 1, 0), downAfter, awaitWitness},
		"the status of the witness is old":    {done, changeSpec(newSet(1, 1, 1, 1)), 0, awaitWitness},
		"the witness needs no update":         {stuck, newSet(1, 1, 1, 1), 0, finish},
	} {
		if got := chooseStep(c.data, c.witness, c.unreadyFor); got != c.want {
			t.Errorf("%s: got step %d, want %d", name, got, c.want)
		}
	}
}

// failingServer answers each request with the next status.
type failingServer struct{ statuses []int }

func (s *failingServer) RoundTrip(*http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	w.WriteHeader(s.statuses[0])
	fmt.Fprintf(w, `{"message": %q}`, http.StatusText(s.statuses[0]))
	s.statuses = s.statuses[1:]
	return w.Result(), nil
}

func TestUpdateWitnessRetriesUntilRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		token := filepath.Join(t.TempDir(), "token")
		if err := os.WriteFile(token, []byte("token"), 0o600); err != nil {
			t.Fatal(err)
		}
		server := &failingServer{[]int{http.StatusServiceUnavailable, http.StatusServiceUnavailable, http.StatusForbidden}}
		var out strings.Builder
		err := UpdateWitness(t.Context(), &Client{sets: &url.URL{}, tokenFile: token, transport: server}, "pair", "witness", &out)
		if !errors.Is(err, errRefused) || !strings.Contains(err.Error(), "Forbidden") {
			t.Errorf("got the error %v", err)
		}
		if want := "Retrying after an error: reading the StatefulSet witness: status 503: Service Unavailable\n"; out.String() != want {
			t.Errorf("got %q, want %q", &out, want)
		}
	})
}
