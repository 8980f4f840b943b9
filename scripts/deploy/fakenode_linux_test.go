package deploy

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// tooMuchMemory is a request for which fakeNode has no room.
const tooMuchMemory = "999Gi"

// fakeNode is the scheduler and the kubelet of one namespace. It starts no broker, but reports the states that the pods would have.
// Only the job that updates the witness runs, as a process with the token of its service account.
type fakeNode struct {
	t      *testing.T
	server *apiServer
	path   string // of the namespace in the API
	dir    string
	jobs   sync.WaitGroup

	// These belong to the goroutine that calls syncPods, and are indexed by the UID of a pod.
	deleted map[string]bool
	stopJob map[string]context.CancelFunc

	mu     sync.Mutex
	events []string // "delete POD" for a running broker, and "ready POD"
}

type podObject struct {
	Metadata struct {
		Name, Namespace, UID, DeletionTimestamp string
		Labels                                  map[string]string
	}
	Spec struct {
		NodeName, ServiceAccountName string
		Containers                   []struct {
			Name      string
			Command   []string
			Resources struct{ Requests struct{ Memory string } }
		}
	}
	Status struct{ Phase string }
}

func (p podObject) isBroker() bool { return p.Spec.Containers[0].Name == "broker" }

func startFakeNode(t *testing.T, server *apiServer, namespace string) *fakeNode {
	n := &fakeNode{
		t: t, server: server, path: "/api/v1/namespaces/" + namespace, dir: t.TempDir(),
		deleted: map[string]bool{}, stopJob: map[string]context.CancelFunc{},
	}
	n.jobs.Go(func() {
		for cadence.Pause(t.Context(), 500*time.Millisecond) {
			n.syncPods()
		}
	})
	t.Cleanup(n.jobs.Wait)
	return n
}

// call only logs an error, because a pod can disappear at any time. The next syncPods repeats what is still needed.
func (n *fakeNode) call(method, path, body string, result any) (ok bool) {
	err := n.server.call(n.t.Context(), method, n.path+path, body, result)
	if err != nil && n.t.Context().Err() == nil {
		n.t.Log(err)
	}
	return err == nil
}

// syncPods advances each pod by one state.
func (n *fakeNode) syncPods() {
	var list struct{ Items []podObject }
	n.call(http.MethodGet, "/pods", "", &list)
	running := 0
	for _, p := range list.Items {
		if p.isBroker() && p.Status.Phase == "Running" {
			running++
		}
	}
	for _, p := range list.Items {
		switch {
		case p.Metadata.DeletionTimestamp != "":
			n.stopPod(p, running == 3)
		case p.Spec.Containers[0].Resources.Requests.Memory == tooMuchMemory:
		case p.Spec.NodeName == "":
			n.call(http.MethodPost, "/pods/"+p.Metadata.Name+"/binding", fmt.Sprintf(`{"metadata": {"name": %q}, "target": {"name": "node"}}`, p.Metadata.Name), nil)
		case p.Status.Phase == "Pending":
			n.startPod(p)
		}
	}
}

func (n *fakeNode) startPod(p podObject) {
	switch {
	case p.isBroker():
		n.record("ready " + p.Metadata.Name)
		n.setPhase(p, "Running")
	case p.Spec.Containers[0].Name == "check":
		n.setPhase(p, "Succeeded")
	case n.setPhase(p, "Running"):
		ctx, cancel := context.WithCancel(n.t.Context())
		n.stopJob[p.Metadata.UID] = cancel
		n.jobs.Go(func() { n.runJob(ctx, p) })
	}
}

// stopPod lets a running broker wait for the other two members, as its preStop hook does.
func (n *fakeNode) stopPod(p podObject, isSafe bool) {
	uid := p.Metadata.UID
	if p.isBroker() && p.Status.Phase == "Running" {
		if !n.deleted[uid] {
			n.deleted[uid] = true
			n.record("delete " + p.Metadata.Name)
			return
		}
		if !isSafe {
			return
		}
	}
	if stop := n.stopJob[uid]; stop != nil {
		stop()
	}
	n.call(http.MethodDelete, "/pods/"+p.Metadata.Name, fmt.Sprintf(`{"gracePeriodSeconds": 0, "preconditions": {"uid": %q}}`, uid), nil)
}

func (n *fakeNode) setPhase(p podObject, phase string) (ok bool) {
	const patch = `{"status": {"phase": %q, "conditions": [{"type": "Ready", "status": %q, "lastTransitionTime": %q}]}}`
	ready := map[bool]string{true: "True", false: "False"}[phase == "Running"]
	return n.call(http.MethodPatch, "/pods/"+p.Metadata.Name+"/status", fmt.Sprintf(patch, phase, ready, time.Now().UTC().Format(time.RFC3339)), nil)
}

func (n *fakeNode) runJob(ctx context.Context, p podObject) {
	var token struct{ Status struct{ Token string } }
	n.call(http.MethodPost, "/serviceaccounts/"+p.Spec.ServiceAccountName+"/token", `{}`, &token)
	account := filepath.Join(n.dir, p.Metadata.UID)
	writeFile(n.t, filepath.Join(account, "token"), token.Status.Token)
	writeFile(n.t, filepath.Join(account, "namespace"), p.Metadata.Namespace)
	writeFile(n.t, filepath.Join(account, "ca.crt"), readFile(n.t, n.server.caFile))
	log, err := os.OpenFile(filepath.Join(n.dir, "jobs.log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		n.t.Error(err)
		return
	}
	defer log.Close()

	words := append(slices.Clone(p.Spec.Containers[0].Command), "--account-dir="+account)
	cmd := exec.CommandContext(ctx, filepath.Join(clustertest.Bin(), filepath.Base(words[0])), words[1:]...)
	cmd.Env = []string{"KUBERNETES_SERVICE_HOST=localhost", "KUBERNETES_SERVICE_PORT=" + n.server.port}
	cmd.Stdout, cmd.Stderr = log, log
	if cmd.Run() == nil {
		n.setPhase(p, "Succeeded")
	} else {
		n.setPhase(p, "Failed")
	}
}

// readJobLog returns the output of all jobs so far.
func (n *fakeNode) readJobLog() string {
	text, _ := os.ReadFile(filepath.Join(n.dir, "jobs.log")) // the first job creates it
	return string(text)
}

func (n *fakeNode) record(event string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.events = append(n.events, event)
}

func (n *fakeNode) countEvents() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.events)
}

// takeEvents returns the events since the last call.
func (n *fakeNode) takeEvents() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	events := n.events
	n.events = nil
	return events
}
