package deploy

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

const (
	restartSecond  = "delete mqadmin-1, ready mqadmin-1"
	restartPair    = restartSecond + ", delete mqadmin-0, ready mqadmin-0"
	restartWitness = "delete mqadmin-witness-0, ready mqadmin-witness-0"
	restartInOrder = restartPair + ", " + restartWitness

	goodChange = "--set=image.tag=next"
	badChange  = "--set=resources.requests.memory=" + tooMuchMemory + ",resources.limits.memory=" + tooMuchMemory
	badWitness = "--set=witness.resources.requests.memory=" + tooMuchMemory
)

// TestSystemChartUpdatesWitnessLast shows the order in which the controllers of Kubernetes replace the pods.
func TestSystemChartUpdatesWitnessLast(t *testing.T) {
	if !*isThorough {
		t.Skip("run make soak STEPS=chart")
	}
	need(t, "helm", "kubectl", "kube-apiserver", "kube-controller-manager", "etcd")
	server := startAPIServer(t)
	startServer(t, "kube-controller-manager", "--kubeconfig="+os.Getenv("KUBECONFIG"), "--secure-port=0", "--leader-elect=false",
		"--controllers=statefulset,job,serviceaccount,garbagecollector,clusterrole-aggregation")
	for _, scenario := range []struct {
		name string
		run  func(*witnessRelease)
	}{
		{"bad-upgrade", testBadUpgrade},
		{"good-upgrade", testGoodUpgrade},
		{"bad-witness", testBadWitness},
		{"bad-first-witness", testBadFirstWitness},
		{"previous-server-side", func(r *witnessRelease) { testPreviousChart(r, "--server-side=true") }},
		{"previous-client-side", func(r *witnessRelease) { testPreviousChart(r, "--server-side=false") }},
		{"kubectl-apply", testRenderedChart},
		{"manual", testManualUpdate},
	} {
		t.Run(scenario.name, func(t *testing.T) { scenario.run(newWitnessRelease(t, server, scenario.name)) })
	}
}

func testBadUpgrade(r *witnessRelease) {
	r.install("chart")
	r.startUpgrade(badChange)
	r.expectHeld()
	r.helm("rollback", "mqadmin", "--wait")
	r.expectEvents("ready mqadmin-1")
}

func testGoodUpgrade(r *witnessRelease) {
	r.install("chart")
	r.upgrade(goodChange)
	r.expectEvents(restartInOrder)
	r.upgrade("--set=acl.enabled=true,acl.content=topic #")
	r.expectEvents("")
	r.upgrade("--set=witness.nodeSelector.site=c", "--wait")
	r.expectEvents(restartWitness)
	r.helm("rollback", "mqadmin", "1", "--wait")
	r.expectEvents(restartInOrder)

	for request, want := range map[string]string{
		"update statefulset/mqadmin-witness --subresource=scale": "yes",
		"update statefulset/mqadmin --subresource=scale":         "no",
		"update statefulset/mqadmin-witness":                     "no",
		"patch statefulset/mqadmin-witness":                      "no",
		"delete pods":                                            "no",
		"get secrets":                                            "no",
	} {
		args := []string{"auth", "can-i", "--namespace=" + r.namespace, "--as=system:serviceaccount:" + r.namespace + ":mqadmin-witness-update"}
		if got := clustertest.Run(r.t.Context(), "kubectl", append(args, strings.Fields(request)...)...).Stdout; strings.TrimSpace(got) != want {
			r.t.Errorf("may the job %s? %s", request, got)
		}
	}
}

// The data nodes cannot restart without the witness, so a witness that is down does not wait for them.
func testBadWitness(r *witnessRelease) {
	r.install("chart")
	r.startUpgrade(goodChange, badWitness)
	r.awaitJobLog("witness to become ready")
	r.expectEvents(restartPair + ", delete mqadmin-witness-0")
	r.helm("rollback", "mqadmin", "--wait")
	r.expectEvents("delete mqadmin-1, ready mqadmin-witness-0, ready mqadmin-1, delete mqadmin-0, ready mqadmin-0")
}

// With --wait, Helm runs its hooks only when all pods are ready.
func testBadFirstWitness(r *witnessRelease) {
	r.helm("install", "mqadmin", "chart", "--set=witness.enabled=true", badWitness)
	r.kubectl("rollout", "status", "statefulset/mqadmin")
	r.node.takeEvents()
	r.upgrade("--set=witness.resources.requests.memory=1Gi", "--wait", "--timeout=2m")
	r.expectEvents("ready mqadmin-witness-0")
}

func testPreviousChart(r *witnessRelease, applyMode string) {
	r.install(extractPreviousChart(r.t), applyMode)
	r.startUpgrade(badChange)
	r.expectHeld()
	r.helm("rollback", "mqadmin", "--wait")
	r.expectEvents("ready mqadmin-1")
	r.upgrade(goodChange, "--wait")
	r.expectEvents(restartInOrder)

	// That chart has no job, so nothing may remain that holds the witness back.
	r.helm("rollback", "mqadmin", "1")
	r.awaitWitnessImage("mqadmin:latest")
}

func testRenderedChart(r *witnessRelease) {
	apply := func(flags ...string) {
		file := filepath.Join(r.t.TempDir(), "all.yaml")
		writeFile(r.t, file, render(r.t, append(flags, "--namespace="+r.namespace, "--set=witness.enabled=true,cookie.existingSecret=mine")...))
		r.kubectl("apply", "--filename="+file)
	}
	awaitJobs := func() { r.kubectl("wait", "job", "--all", "--for=condition=Complete", "--timeout=5m") }
	apply()
	awaitJobs()
	r.node.takeEvents()
	apply(badChange)
	r.expectHeld()
	apply(goodChange)
	awaitJobs()
	r.expectEvents("ready mqadmin-1, delete mqadmin-0, ready mqadmin-0, " + restartWitness)
	apply()
	awaitJobs()
	r.expectEvents(restartInOrder)
}

// testManualUpdate follows the guide.
func testManualUpdate(r *witnessRelease) {
	r.install("chart", "--set=witness.manualUpdate=true")
	r.upgrade(goodChange, "--wait")
	r.kubectl("rollout", "status", "statefulset/mqadmin")
	r.expectEvents(restartPair)
	r.kubectl("scale", "statefulset/mqadmin-witness", "--replicas=0")
	r.kubectl("wait", "statefulset/mqadmin-witness", "--for=jsonpath={.status.replicas}=0", "--timeout=10m")
	r.kubectl("scale", "statefulset/mqadmin-witness", "--replicas=1")
	r.awaitWitnessImage("mqadmin:next")
}

// witnessRelease is a release with two data nodes and a witness. Its owner has only the role admin in its namespace.
type witnessRelease struct {
	t         *testing.T
	namespace string
	node      *fakeNode
}

func newWitnessRelease(t *testing.T, server *apiServer, namespace string) *witnessRelease {
	run(t, "kubectl", "create", "rolebinding", "owner", "--clusterrole=admin", "--user=owner", createNamespace(t, namespace))
	r := &witnessRelease{t: t, namespace: namespace, node: startFakeNode(t, server, namespace)}
	r.await(func() bool { // the controllers fill the role, and create the default account
		return clustertest.Run(t.Context(), "kubectl", "get", "serviceaccount/default", "--namespace="+namespace, "--as=owner").Code == 0
	})
	t.Cleanup(func() { t.Logf("the jobs have printed:\n%s", r.node.readJobLog()) })
	return r
}

func (r *witnessRelease) kubectl(args ...string) string {
	r.t.Helper()
	return run(r.t, "kubectl", append(args, "--namespace="+r.namespace, "--as=owner", "--warnings-as-errors")...)
}

func (r *witnessRelease) helm(args ...string) {
	r.t.Helper()
	run(r.t, "helm", append(args, "--namespace="+r.namespace, "--kube-as-user=owner")...)
}

func (r *witnessRelease) install(chart string, flags ...string) {
	r.t.Helper()
	r.helm(append([]string{"install", "mqadmin", chart, "--set=witness.enabled=true", "--wait"}, flags...)...)
	r.node.takeEvents()
}

func (r *witnessRelease) upgrade(flags ...string) {
	r.t.Helper()
	r.helm(append([]string{"upgrade", "mqadmin", "chart", "--reuse-values"}, flags...)...)
}

// startUpgrade is for an upgrade that cannot finish. Helm gives up, and leaves the job running.
func (r *witnessRelease) startUpgrade(flags ...string) {
	r.t.Helper()
	args := []string{"upgrade", "mqadmin", "chart", "--reuse-values", "--timeout=20s", "--namespace=" + r.namespace, "--kube-as-user=owner"}
	if result := clustertest.Run(r.t.Context(), "helm", append(args, flags...)...); !strings.Contains(result.Stderr, "post-upgrade hooks failed") {
		r.t.Errorf("the upgrade has not failed in its job: %s", result.Stderr)
	}
}

// expectHeld checks that an update has stopped at the first data node.
func (r *witnessRelease) expectHeld() {
	r.t.Helper()
	r.await(func() bool {
		return strings.Contains(r.node.readJobLog(), "1 of 2 updated, 1 ready") || r.node.countEvents() > 1
	})
	r.expectEvents("delete mqadmin-1")
}

func (r *witnessRelease) expectEvents(want string) {
	r.t.Helper()
	got := strings.Join(r.node.takeEvents(), ", ")
	if got != want {
		r.t.Fatalf("the events are\n%s\nwant\n%s", got, want)
	}
	r.t.Logf("events: %s", got)
}

func (r *witnessRelease) awaitJobLog(text string) {
	r.t.Helper()
	r.await(func() bool { return strings.Contains(r.node.readJobLog(), text) })
}

func (r *witnessRelease) awaitWitnessImage(image string) {
	r.t.Helper()
	r.await(func() bool {
		pods := r.kubectl("get", "pods", `--output=jsonpath={range .items[*]}{.metadata.name}={.spec.containers[0].image} {end}`)
		return slices.Contains(strings.Fields(pods), "mqadmin-witness-0="+image)
	})
}

func (r *witnessRelease) await(isMet func() bool) {
	r.t.Helper()
	err := poll.Await(limitTime(r.t), func() error {
		if !isMet() {
			return fmt.Errorf("the condition is not met in the namespace %s", r.namespace)
		}
		return nil
	})
	if err != nil {
		r.t.Fatal(err)
	}
}
