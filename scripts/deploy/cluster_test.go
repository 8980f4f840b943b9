package deploy

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
)

var usesCluster = flag.Bool("kubernetes", false, "install the chart in the cluster of KUBECONFIG, which must have the images IMAGE and OLD_IMAGE")

// stepTimeout is below the default stopTimeoutSeconds, so a hook that waits in vain fails its step.
const stepTimeout = "4m"

// site is a namespace of a real cluster, which the test has created for the release mqadmin.
type site struct {
	t         *testing.T
	namespace string
	values    string // the file with the values of all scenarios
	loads     int    // the number of pods that have sent jobs
}

// siteValues also suit the chart of the previous release.
const siteValues = `
persistentVolume: {size: 1Gi}
additionalEnv:
  - name: DOCKER_VERNEMQ_USER_SOAK
    valueFrom: {secretKeyRef: {name: login, key: password}}
definitions:
  rules:
    - {user: soak, topic: "mqadmin-bench/#", access: readwrite}
`

func newSite(t *testing.T) *site {
	s := &site{t: t, namespace: "mqadmin-soak-" + strings.ToLower(rand.Text()[:8]), values: filepath.Join(t.TempDir(), "values.yaml")}
	writeFile(t, s.values, siteValues)
	s.kubectl("create", "namespace", s.namespace)
	t.Cleanup(func() {
		if t.Failed() {
			s.logState()
			_, _ = s.try("", "helm", "uninstall", "mqadmin") // the deletion of the namespace also ends the pods, but slowly
		}
		if _, err := s.try("", "kubectl", "delete", "namespace", s.namespace, "--timeout=10m"); err != nil {
			t.Error(err)
		}
	})
	s.create(map[string]any{
		"apiVersion": "v1", "kind": "Secret", "metadata": map[string]string{"name": "login"},
		"stringData": map[string]string{"user": "soak", "password": rand.Text()},
	})
	return s
}

// try runs kubectl or helm in the namespace. It also works during the cleanup, when the context of the test has ended.
func (s *site) try(input, program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(s.t.Context()), 15*time.Minute)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, program, append([]string{"--namespace=" + s.namespace}, args...)...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s %q: %w\n%s%s", program, args, err, out, &stderr)
	}
	return string(out), err
}

func (s *site) run(input, program string, args ...string) string {
	s.t.Helper()
	out, err := s.try(input, program, args...)
	if err != nil {
		s.t.Fatal(err)
	}
	return out
}

func (s *site) kubectl(args ...string) string {
	s.t.Helper()
	return s.run("", "kubectl", args...)
}

func (s *site) helm(args ...string) string {
	s.t.Helper()
	return s.run("", "helm", args...)
}

// admin runs mqadmin in the first pod.
func (s *site) admin(args ...string) string {
	s.t.Helper()
	return s.kubectl(append([]string{"exec", "mqadmin-0", "--", "mqadmin"}, args...)...)
}

func (s *site) create(object map[string]any) {
	s.t.Helper()
	text, err := json.Marshal(object)
	if err != nil {
		s.t.Fatal(err)
	}
	s.run(string(text), "kubectl", "create", "--filename=-")
}

// await asks once a second, because each question starts a program.
func (s *site) await(ok func() error) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), 4*time.Minute)
	defer cancel()
	for err := ok(); err != nil; err = ok() {
		if !cadence.Pause(ctx, time.Second) {
			s.t.Fatal(err)
		}
	}
}

func (s *site) logState() {
	for _, args := range [][]string{
		{"get", "pods", "--output=wide"},
		{"get", "events", "--field-selector=type=Warning"},
		{"logs", "--selector=app.kubernetes.io/name", "--all-containers", "--prefix", "--tail=40", "--ignore-errors"},
	} {
		out, err := s.try("", "kubectl", args...)
		s.t.Logf("kubectl %s: %v\n%s", args[0], err, out)
	}
}

// currentImage and oldImage are the names under which the cluster can pull the image of this checkout, and that of the previous release.
func currentImage() string { return cmp.Or(os.Getenv("IMAGE"), "mqadmin:latest") }

func oldImage() string { return cmp.Or(os.Getenv("OLD_IMAGE"), "mqadmin:"+peer.PreviousRelease) }

// selectImage returns the flag of helm for REPOSITORY:TAG.
func selectImage(image string) string {
	colon := strings.LastIndexByte(image, ':')
	return "--set-string=image.repository=" + image[:max(colon, 0)] + ",image.tag=" + image[colon+1:]
}

// underLoad runs a step while QoS 2 jobs flow through the service, and fails if a job is lost or repeated.
func (s *site) underLoad(name string, step func()) {
	s.t.Helper()
	pod := s.startLoad()
	began := time.Now()
	step()
	took := time.Since(began).Round(time.Second)
	report := s.finishLoad(pod)
	s.t.Logf("%s: %v; %d jobs, %d lost, %d repeated, %d refused; longest pause %.1f s",
		name, took, report.Acknowledged, report.countLost(), report.Repeated, report.Refused, report.LongestPause/1000)
	if report.Acknowledged == 0 || report.countLost() > 0 || report.Repeated > 0 {
		s.t.Errorf("%s: the jobs have not arrived exactly once", name)
	}
}

// loadReport is a row of "mqadmin bench".
type loadReport struct {
	Acknowledged, Refused, Received, Repeated int
	Lost                                      *int
	LongestPause                              float64 `json:"longest_pause_ms"`
}

// countLost counts the jobs that were still missing at the end. An interrupted bench does not call those lost.
func (r loadReport) countLost() int {
	if r.Lost != nil {
		return *r.Lost
	}
	return max(1, r.Acknowledged-r.Received)
}

func (s *site) startLoad() (pod string) {
	s.t.Helper()
	s.loads++
	pod = fmt.Sprint("load-", s.loads)
	s.create(map[string]any{
		"apiVersion": "v1", "kind": "Pod", "metadata": map[string]string{"name": pod},
		"spec": map[string]any{
			"restartPolicy": "Never", "enableServiceLinks": false,
			"securityContext": map[string]any{"runAsNonRoot": true, "runAsUser": 10000, "seccompProfile": map[string]string{"type": "RuntimeDefault"}},
			"containers": []map[string]any{{
				"name": "load", "image": currentImage(), "imagePullPolicy": "IfNotPresent",
				"command": strings.Fields("/usr/bin/mqadmin bench mqtt://mqadmin:1883 --user=soak --format=jsonl " +
					"--qos=2 --for=1h --rate=30 --publishers=3 --workers=4 --job-time=20ms --timeout=10m"),
				"env": []map[string]any{{
					"name": "MQADMIN_BENCH_PASSWORD", "valueFrom": map[string]any{"secretKeyRef": map[string]string{"name": "login", "key": "password"}},
				}},
				"resources":       map[string]any{"requests": map[string]string{"cpu": "100m"}},
				"securityContext": map[string]any{"allowPrivilegeEscalation": false, "capabilities": map[string][]string{"drop": {"ALL"}}},
			}},
		},
	})
	s.awaitClients()
	return pod
}

// awaitClients waits until the three publishers and four workers of the load are connected.
func (s *site) awaitClients() {
	s.t.Helper()
	s.await(func() error {
		out, err := s.try("", "kubectl", "exec", "mqadmin-0", "--", "mqadmin", "session", "show", "--client_id", "--is_online=true", "--no-headers")
		if err == nil && strings.Count(out, "bench-") < 7 {
			return fmt.Errorf("not all clients of the load are connected:\n%s", out)
		}
		return err
	})
}

// finishLoad lowers the deadline of the pod. That sends SIGTERM, as a deletion would, but the pod and its log remain.
func (s *site) finishLoad(pod string) (report loadReport) {
	s.t.Helper()
	s.awaitClients()
	cadence.Pause(s.t.Context(), 3*time.Second) // lets a job repeat that was going to
	s.kubectl("patch", "pod", pod, `--patch={"spec": {"activeDeadlineSeconds": 1}}`)
	s.kubectl("wait", "pod/"+pod, "--for=jsonpath={.status.containerStatuses[0].state.terminated.reason}", "--timeout="+stepTimeout)
	log := s.kubectl("logs", pod)
	for line := range strings.Lines(log) {
		if strings.Contains(line, `"acknowledged"`) && json.Unmarshal([]byte(line), &report) == nil {
			s.kubectl("delete", "pod", pod, "--wait=false")
			return report
		}
	}
	s.t.Fatalf("the load has printed no report:\n%s", log)
	return report
}
