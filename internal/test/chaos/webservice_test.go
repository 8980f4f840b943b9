package chaos

import (
	"crypto/rand"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"testing"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
)

// webService is the unreliable target of an HTTP sink. It verifies each signature.
type webService struct {
	t          *testing.T
	address    string
	secretFile string
	verifier   *standardwebhooks.Webhook
	server     *http.Server

	mu       sync.Mutex // guards the fields below
	requests int
	answers  map[int]int         // by status
	seen     map[string]delivery // by ID, including those of failed requests
	accepted map[string]bool     // IDs
}

// delivery has the parts of a request that must be the same in each attempt.
type delivery struct{ payload, receivedAt string }

// noAnswer stands for the status of a request that hangs.
const noAnswer = 0

func newWebService(t *testing.T) *webService {
	s := &webService{t: t, answers: map[int]int{}, seen: map[string]delivery{}, accepted: map[string]bool{}}
	s.secretFile = filepath.Join(t.TempDir(), "secret")
	secret := "whsec_" + rand.Text() + rand.Text() // 52 letters and digits are valid Base64
	var err error
	if s.verifier, err = standardwebhooks.NewWebhook(secret); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(s.secretFile, []byte(secret+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if s.address, err = machine.FreeAddress(); err != nil {
		t.Fatal(err)
	}
	s.start()
	t.Cleanup(s.stop)
	return s
}

func (s *webService) start() {
	listener, err := net.Listen("tcp", s.address)
	if err != nil {
		s.t.Fatal(err)
	}
	s.server = &http.Server{Handler: s}
	go s.server.Serve(listener)
}

func (s *webService) stop() { s.server.Close() }

func (s *webService) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil || r.Method == http.MethodHead { // the node has ended, or it tests the connection
		return
	}
	if err := s.verifier.Verify(body, r.Header); err != nil {
		s.t.Errorf("%.40q: %v", body, err)
	}
	switch status := s.noteRequest(r.Header.Get("Webhook-Id"), delivery{string(body), r.Header.Get("Mqtt-Received-At")}); status {
	case noAnswer:
		<-r.Context().Done()
	case http.StatusTooManyRequests:
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(status)
	default:
		w.WriteHeader(status)
	}
}

// noteRequest chooses the answer to a request.
func (s *webService) noteRequest(id string, d delivery) (status int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if before, ok := s.seen[id]; ok && before != d {
		s.t.Errorf("the ID %s came with %.40q, and then with %.40q", id, before, d)
	}
	s.seen[id] = d
	s.requests++
	switch {
	case s.requests%10_000 == 300:
		status = noAnswer
	case s.requests%10_000 == 600:
		status = http.StatusTooManyRequests
	case s.requests%200 == 50:
		status = http.StatusInternalServerError
	default:
		status = http.StatusNoContent
		s.accepted[id] = true
	}
	s.answers[status]++
	return status
}

// countIDs returns the number of different IDs with which each accepted payload has arrived.
func (s *webService) countIDs() map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	counts := map[string]int{}
	for id, d := range s.seen {
		counts[d.payload]++
		if !s.accepted[id] {
			s.t.Errorf("%.40q was not repeated with its ID %s", d.payload, id)
		}
	}
	return counts
}

func (s *webService) checkFaults() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.t.Logf("the web service has accepted %d IDs; its answers by status: %v", len(s.accepted), s.answers)
	if len(s.answers) != 4 {
		s.t.Error("it has not shown each of its faults")
	}
}
