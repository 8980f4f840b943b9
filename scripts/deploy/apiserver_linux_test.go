package deploy

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// TestSystemChartOnAPIServer uses an API server without controllers, which validates and stores objects, but starts no pod.
func TestSystemChartOnAPIServer(t *testing.T) {
	if !*isThorough {
		t.Skip("run make soak STEPS=chart")
	}
	need(t, "helm", "kubectl", "kube-apiserver", "etcd")
	startAPIServer(t)
	t.Run("install", testInstall)
	t.Run("upgrade", testUpgrade)
	t.Run("manifest", testManifestReplacesReleasedOne)
}

// createNamespace returns the flag for a namespace that warns about all pods that the strictest security standard forbids.
func createNamespace(t *testing.T, name string) string {
	run(t, "kubectl", "create", "namespace", name)
	run(t, "kubectl", "label", "namespace", name, "pod-security.kubernetes.io/warn=restricted")
	return "--namespace=" + name
}

func testInstall(t *testing.T) {
	namespace := createNamespace(t, "install")
	everything := []string{"--values=testdata/everything.yaml", "--set=serviceMonitor.create=false"} // the server lacks the operator's kinds
	for name, values := range map[string][]string{
		"one":                   {"--set=replicaCount=1,persistentVolume.enabled=false,pdb.enabled=false"},
		"two":                   append(everything, "--set=replicaCount=2,service.api.tls=true,service.type=NodePort,service.mqtts.nodePort=30883"),
		strings.Repeat("w", 53): append(everything, "--set=witness.enabled=true"),
		strings.Repeat("x", 53): {"--set=pdb.minAvailable=2,cookie.existingSecret=mine,definitionsSecret=mine,service.type=LoadBalancer"},
	} {
		file := filepath.Join(t.TempDir(), "all.yaml")
		writeFile(t, file, run(t, "helm", append([]string{"template", name, "chart", "--is-upgrade", "--skip-tests"}, values...)...))
		run(t, "kubectl", "apply", namespace, "--dry-run=server", "--validate=strict", "--warnings-as-errors", "--filename="+file)
		run(t, "helm", append([]string{"install", name, "chart", namespace}, values...)...)
	}
}

func testUpgrade(t *testing.T) {
	namespace := createNamespace(t, "upgrade")
	readCookie := func() string {
		return run(t, "kubectl", "get", namespace, "secret/mqadmin-cookie", "--output=jsonpath={.data.cookie}")
	}
	run(t, "helm", "install", "mqadmin", "chart", namespace)
	cookie := readCookie()
	for _, step := range []struct{ values, refusal string }{
		{"replicaCount=1", "one at a time"},
		{"replicaCount=2", "cluster remove node=broker@mqadmin-2.mqadmin-nodes"},
		{"replicaCount=2,removedPod=mqadmin-1", "removedPod=mqadmin-2"},
		{"replicaCount=2,removedPod=mqadmin-2", ""},
		{"witness.enabled=true", ""},
		{"replicaCount=2", "cluster remove node=broker@mqadmin-witness-0.mqadmin-witness"},
		{"replicaCount=2,removedPod=mqadmin-witness-0", ""},
		{"persistentVolume.size=20Gi", "patch pvc data-mqadmin-0 data-mqadmin-1"},
		{"persistentVolume.size=10G", "cannot shrink"},
		{"persistentVolume.size=10240Mi", ""},
		{"replicaCount=5,definitions.bans[0].user=guest", ""},
	} {
		r := clustertest.Run(t.Context(), "helm", "upgrade", "mqadmin", "chart", namespace, "--no-hooks", "--set="+step.values) // no job would run
		if (r.Code == 0) != (step.refusal == "") || !strings.Contains(r.Stderr, step.refusal) {
			t.Errorf("%s: exit code %d, want the refusal %q: %s", step.values, r.Code, step.refusal, r.Stderr)
		}
	}
	run(t, "helm", "uninstall", "mqadmin", namespace)
	run(t, "helm", "install", "mqadmin", "chart", namespace)
	if len(cookie) < 32 || readCookie() != cookie {
		t.Error("the cookie is too short, or has changed")
	}
}

// Kubernetes refuses changes to most fields of a StatefulSet.
func testManifestReplacesReleasedOne(t *testing.T) {
	namespace := createNamespace(t, "manifest")
	for _, file := range []string{"testdata/kubernetes-0.4.0.yaml", "kubernetes.yaml"} {
		run(t, "kubectl", "apply", namespace, "--validate=strict", "--warnings-as-errors", "--filename="+file)
	}
}

// startAPIServer starts etcd and an API server on loopback, and points kubectl and helm at it.
func startAPIServer(t *testing.T) *apiServer {
	dir, ca, token := t.TempDir(), certtest.NewCA(), rand.Text()
	cert, key := ca.Issue("apiserver").Files(t)
	store, peers, server := "http://"+reserveAddress(t), "http://"+reserveAddress(t), reserveAddress(t)
	host, port, _ := net.SplitHostPort(server)
	writeFile(t, filepath.Join(dir, "tokens"), token+",admin,1,system:masters\n")
	writeFile(t, filepath.Join(dir, "config"), fmt.Sprintf(`{
  "apiVersion": "v1", "kind": "Config", "current-context": "test",
  "clusters": [{"name": "test", "cluster": {"server": "https://%s", "certificate-authority": %q, "tls-server-name": "localhost"}}],
  "users": [{"name": "test", "user": {"token": %q}}],
  "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]
}`, server, ca.File(t), token))
	t.Setenv("KUBECONFIG", filepath.Join(dir, "config"))
	t.Setenv("KUBECACHEDIR", filepath.Join(dir, "cache"))

	startServer(t, "etcd", "--data-dir="+filepath.Join(dir, "etcd"), "--listen-client-urls="+store, "--advertise-client-urls="+store,
		"--listen-peer-urls="+peers, "--initial-advertise-peer-urls="+peers, "--initial-cluster=default="+peers, "--unsafe-no-fsync")
	startServer(t, "kube-apiserver", "--etcd-servers="+store, "--bind-address="+host, "--secure-port="+port,
		"--advertise-address="+host, "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.96.0.0/24",
		"--tls-cert-file="+cert, "--tls-private-key-file="+key, "--token-auth-file="+filepath.Join(dir, "tokens"), "--authorization-mode=RBAC",
		"--service-account-issuer=https://localhost", "--service-account-key-file="+cert, "--service-account-signing-key-file="+key)
	err := poll.Await(limitTime(t), func() error {
		if r := clustertest.Run(t.Context(), "kubectl", "get", "--raw=/readyz"); r.Code != 0 {
			return errors.New(r.Stderr)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: ca.Pool()}}
	t.Cleanup(transport.CloseIdleConnections)
	return &apiServer{port: port, token: token, caFile: ca.File(t), transport: transport}
}

// apiServer is for the requests that are too frequent to start kubectl for each.
type apiServer struct {
	port, token, caFile string
	transport           *http.Transport
}

// call sends a request as the administrator. The result may be nil.
func (s *apiServer) call(ctx context.Context, method, path, body string, result any) error {
	req, err := http.NewRequestWithContext(ctx, method, "https://localhost:"+s.port+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+s.token)
	req.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	resp, err := s.transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	switch {
	case err != nil:
		return err
	case resp.StatusCode >= http.StatusMultipleChoices:
		return fmt.Errorf("%s %s: %s", method, path, text)
	case result == nil:
		return nil
	}
	return json.Unmarshal(text, result)
}

func reserveAddress(t *testing.T) string {
	address, err := machine.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	return address
}

func startServer(t *testing.T, program string, args ...string) {
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Wait() // the end of the context has killed it
		log.Close()
		if text := readFile(t, log.Name()); t.Failed() {
			t.Logf("%s:\n%s", program, text[max(0, len(text)-2000):])
		}
	})
}
