package clustertest_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

func TestManualShowsThePlaybook(t *testing.T) {
	page := readRepositoryFile(t, "docs/guides/scripting.md")
	if !strings.Contains(page, "```yaml\n"+readRepositoryFile(t, "scripts/ansible/pair.yaml")+"```") {
		t.Error("the manual does not show the current playbook")
	}
}

func readRepositoryFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(repository, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// TestSystemPlaybook runs the playbook of the manual on two single nodes, which both have QoS 2 producers and workers.
func TestSystemPlaybook(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("ansible-playbook"); err != nil {
		t.Skip("needs ansible-core")
	}
	r := newReader(t, 2)
	if r == nil {
		return
	}
	archive := startArchive(t)
	r.prepareSingleNodes(t, archive.url)
	load := startJobLoad(t, r.readTrust(t), r.hosts)
	describe := func(h *host) string {
		return h.ok(t, "mqadmin cluster show --jq '.members|length'; broker getpid; mqadmin export --omit-secrets")
	}
	before := describe(r.hosts[0])
	if changes := r.runPlaybook(t, "--check"); changes != 6 || describe(r.hosts[0]) != before {
		t.Fatalf("check mode has reported %d changes instead of three for each host, or has made one", changes)
	}

	pids := []string{r.hosts[0].ok(t, "broker getpid"), r.hosts[1].ok(t, "broker getpid")}
	r.runPlaybook(t, "")
	for i, h := range r.hosts {
		if h.ok(t, "broker getpid") == pids[i] {
			t.Errorf("%s has not restarted", h.Name)
		}
	}
	load.awaitProgress(t, 2)
	if changes := r.runPlaybook(t, ""); changes != 0 {
		t.Errorf("the second run has reported %d changes", changes)
	}
	load.finish(t)
	r.hosts[0].ok(t, "mqadmin group wait billing --empty && mqadmin group wait archive --empty")
	archive.checkExactlyOnce(t, load)
	r.checkOptionalListeners(t)
}

// prepareSingleNodes starts brokers without seeds, and writes the files of the playbook. Their configurations have the seeds, so
// the playbook has a reason for a restart.
func (r *reader) prepareSingleNodes(t *testing.T, archiveURL string) {
	t.Helper()
	r.installPackages(t)
	home := r.workstation.file("home")
	r.workstation.ok(t, "cd "+home+" && broker init 192.168.100.123 192.168.100.124 --dir cluster --health --metrics && "+
		"cp -r cluster single && sed -i /^cluster.seeds/d single/*/broker.conf")
	inventory := "[brokers]\n"
	for _, h := range r.hosts {
		h.ok(t, "set -e; broker deploy --local "+filepath.Join(home, "single", h.address())+"; echo secret | mqadmin user add alice --password-stdin; "+
			"mqadmin acl add user=alice 'topic=#' access=readwrite")
		writeFile(t, h.file("etc", "mqadmin", "alice.hash"), r.hosts[0].ok(t, "mqadmin export | sed -n 's/.*password_hash: //p'"), 0o600)
		writeFile(t, h.file("etc", "mqadmin", "archive.url"), archiveURL, 0o600)
		// Ansible reaches the host through its Python interpreter, instead of ssh.
		writeFile(t, h.file("python"), fmt.Sprintf("#!/bin/sh\nPATH=%s:$PATH exec nsenter -t %d -n -m -- /usr/bin/python3 \"$@\"\n", h.lab.path, h.holder), 0o755)
		inventory += h.address() + " ansible_connection=local ansible_python_interpreter=" + h.file("python") + "\n"
	}
	writeFile(t, filepath.Join(home, "inventory"), inventory, 0o644)
	for _, name := range []string{"pair.yaml", "cluster.yaml"} {
		writeFile(t, filepath.Join(home, name), readRepositoryFile(t, "scripts/ansible/"+name), 0o644)
	}
}

// runPlaybook returns the number of changes on all hosts.
func (r *reader) runPlaybook(t *testing.T, flags string) int {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	result := clustertest.Run(ctx, "sh", "-c", "cd "+r.workstation.file("home")+
		" && HOME=$PWD ANSIBLE_REMOTE_TMP=$PWD/tmp ANSIBLE_NOCOLOR=1 LC_ALL=C.UTF-8 exec ansible-playbook -i inventory pair.yaml "+flags)
	t.Log(result.Stdout, result.Stderr)
	if result.Code != 0 {
		t.Fatalf("ansible-playbook %s: exit code %d", flags, result.Code)
	}
	return strings.Count(result.Stdout, "\nchanged: [")
}

// checkOptionalListeners uses the listeners of "broker init --health --metrics" from another machine.
func (r *reader) checkOptionalListeners(t *testing.T) {
	t.Helper()
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: r.readTrust(t), DisableKeepAlives: true}}
	key := strings.TrimSpace(r.hosts[0].Admin(t.Context(), "api-key", "create", "scope=metrics").Stdout)
	for _, c := range []struct {
		url, key string
		want     int
	}{
		{"http://192.168.100.123:8887/health", "", http.StatusOK},
		{"http://192.168.100.123:8887/metrics", "", http.StatusNotFound},
		{"https://192.168.100.123:8886/metrics", "", http.StatusUnauthorized},
		{"https://192.168.100.123:8886/metrics", key, http.StatusOK},
	} {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, c.url, nil)
		if c.key != "" {
			req.Header.Set("Authorization", "Bearer "+c.key)
		}
		resp, err := client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != c.want {
			t.Errorf("%s: %s, want %d", c.url, resp.Status, c.want)
		}
	}
}

// jobArchive is the target of the playbook's sink.
type jobArchive struct {
	url string

	mu       sync.Mutex // guards received
	received map[string]int
}

func startArchive(t *testing.T) *jobArchive {
	t.Helper()
	listener, err := net.Listen("tcp", "192.168.100.1:0")
	if err != nil {
		t.Fatal(err)
	}
	a := &jobArchive{url: "http://" + listener.Addr().String(), received: map[string]int{}}
	server := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		job, _ := io.ReadAll(r.Body)
		a.mu.Lock()
		defer a.mu.Unlock()
		a.received[string(job)]++
	})}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	return a
}

// checkExactlyOnce checks the workers and the sink. The sink must have each job of a producer from the first one that it has got.
func (a *jobArchive) checkExactlyOnce(t *testing.T, load *jobLoad) {
	t.Helper()
	a.mu.Lock()
	defer a.mu.Unlock()
	load.mu.Lock()
	defer load.mu.Unlock()
	for job, n := range load.done {
		if n > 1 || a.received[job] > 1 {
			t.Errorf("job %s has reached the workers %d times, and the sink %d times", job, n, a.received[job])
		}
	}
	for _, jobs := range load.acknowledged {
		first := slices.IndexFunc(jobs, func(job string) bool { return a.received[job] > 0 })
		for _, job := range jobs[max(first, 0):] {
			if a.received[job] == 0 {
				t.Fatalf("job %s has not reached the sink", job)
			}
		}
	}
}
