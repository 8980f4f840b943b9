package deploy

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v4"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

var isThorough = flag.Bool("chart", false, "also try the chart on an API server, and with one and three replicas")

// object has those fields of all kinds of objects that the tests read.
type object struct {
	Kind     string
	Metadata struct {
		Name   string
		Labels map[string]string
	}
	Data map[string]string
	Spec struct {
		Replicas                 int
		ServiceName              string `yaml:"serviceName"`
		PublishNotReadyAddresses bool   `yaml:"publishNotReadyAddresses"`
		Template                 struct{ Spec podSpec }
		Ports                    []struct {
			Name       string
			Port       int
			TargetPort string `yaml:"targetPort"`
		}

		JobLabel  string `yaml:"jobLabel"`
		Selector  map[string]any
		Endpoints []struct{ Port, Path string }
		Groups    []struct{ Rules []struct{ Expr string } }

		Triggers []struct{ Metadata map[string]string }
	}
}

type podSpec struct {
	Containers   []container
	NodeSelector map[string]string `yaml:"nodeSelector"`
	Volumes      []volume
	Security     struct {
		RunAsUser  int `yaml:"runAsUser"`
		RunAsGroup int `yaml:"runAsGroup"`
		FSGroup    int `yaml:"fsGroup"`
	} `yaml:"securityContext"`
}

type volume struct {
	Name   string
	Secret struct {
		SecretName  string      `yaml:"secretName"`
		DefaultMode os.FileMode `yaml:"defaultMode"`
	}
	Projected struct {
		Sources []struct {
			ConfigMap struct{ Name string } `yaml:"configMap"`
		}
	}
	EmptyDir *struct{} `yaml:"emptyDir"`
}

type container struct {
	Name, Image string
	Command     []string
	Env         []variable
	Ports       []struct {
		Name          string
		ContainerPort int `yaml:"containerPort"`
	}
	VolumeMounts []struct {
		Name       string
		MountPath  string `yaml:"mountPath"`
		IsReadOnly bool   `yaml:"readOnly"`
	} `yaml:"volumeMounts"`
	Security struct {
		AllowsEscalation bool `yaml:"allowPrivilegeEscalation"`
		IsRootReadOnly   bool `yaml:"readOnlyRootFilesystem"`
		Capabilities     struct{ Drop []string }
	} `yaml:"securityContext"`
	Resources      struct{ Limits struct{ Memory string } }
	StartupProbe   probe `yaml:"startupProbe"`
	LivenessProbe  probe `yaml:"livenessProbe"`
	ReadinessProbe probe `yaml:"readinessProbe"`
	Lifecycle      struct {
		PreStop struct{ Exec struct{ Command []string } } `yaml:"preStop"`
	}
}

type variable struct {
	Name, Value string
	ValueFrom   struct {
		FieldRef struct {
			FieldPath string `yaml:"fieldPath"`
		} `yaml:"fieldRef"`
		SecretKeyRef struct{ Name, Key string } `yaml:"secretKeyRef"`
	} `yaml:"valueFrom"`
}

type probe struct {
	HTTPGet struct{ Path, Port string } `yaml:"httpGet"`
}

// objects are indexed by KIND/NAME.
type objects map[string]object

func parseObjects(t *testing.T, text string) objects {
	t.Helper()
	all := objects{}
	for d := yaml.NewDecoder(strings.NewReader(text)); ; {
		var o object
		if err := d.Decode(&o); errors.Is(err, io.EOF) {
			return all
		} else if err != nil {
			t.Fatalf("%v in:\n%s", err, text)
		}
		all[o.Kind+"/"+o.Metadata.Name] = o
	}
}

func need(t *testing.T, programs ...string) {
	t.Helper()
	for _, name := range programs {
		if _, err := exec.LookPath(name); err != nil {
			t.Skipf("needs %s; conda-forge has it", name)
		}
	}
}

func run(t *testing.T, program string, args ...string) string {
	t.Helper()
	r := clustertest.Run(t.Context(), program, args...)
	if r.Code != 0 {
		t.Fatalf("%s %q: %s%s", program, args, r.Stdout, r.Stderr)
	}
	return r.Stdout
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func writeFile(t *testing.T, name, text string) {
	t.Helper()
	err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name+".new", []byte(text), 0o640), os.Rename(name+".new", name))
	if err != nil {
		t.Fatal(err)
	}
}

// render returns the manifests of the release mqadmin.
func render(t *testing.T, args ...string) string {
	t.Helper()
	return run(t, "helm", append([]string{"template", "mqadmin", "chart", "--skip-tests"}, args...)...)
}

const manifestHead = `# Three brokers that find each other, and a service for their clients, who log in as alice.
#
#   kubectl create secret generic mqadmin --from-literal=cookie="$(openssl rand -hex 16)" --from-literal=password="$(openssl rand -hex 8)"
#   kubectl apply -f kubernetes.yaml
#
# To scale out, raise the number of replicas. Before you lower it, read docs/guides/kubernetes.md.
# Generated from the Helm chart: UPDATE_GOLDEN=1 go test ./scripts/deploy -run ManifestIsCurrent
`

func TestSystemManifestIsCurrent(t *testing.T) {
	need(t, "helm")
	// Versions of Helm differ in these lines.
	rendered := regexp.MustCompile(`(?m)^(# Source: .*)?\n`).ReplaceAllString(render(t, "--values=kubernetes.values.yaml"), "")
	want := manifestHead + strings.TrimPrefix(rendered, "---\n")
	if os.Getenv("UPDATE_GOLDEN") != "" {
		if err := os.WriteFile("kubernetes.yaml", []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if d := cmp.Diff(want, readFile(t, "kubernetes.yaml")); d != "" {
		t.Errorf("kubernetes.yaml differs from the chart (rewrite it with UPDATE_GOLDEN=1):\n%s", d)
	}
}

func TestSystemPackagedChart(t *testing.T) {
	need(t, "helm")
	const version = "1.2.0-dev.345.gabcdef01"
	dir := t.TempDir()
	run(t, "./package.sh", dir, version)
	archive := filepath.Join(dir, "mqadmin-"+version+".tgz")
	run(t, "helm", "lint", "--strict", "--values=testdata/everything.yaml", archive)
	all := parseObjects(t, run(t, "helm", "template", "iot", archive, "--values=testdata/everything.yaml"))
	if got := all["StatefulSet/iot-mqadmin"].Spec.Template.Spec.Containers[0].Image; got != "mqadmin:"+version {
		t.Errorf("the image is %s", got)
	}

	monitor, nodes := all["ServiceMonitor/iot-mqadmin"].Spec, all["Service/iot-mqadmin-nodes"]
	for key, value := range monitor.Selector["matchLabels"].(map[string]any) {
		if nodes.Metadata.Labels[key] != value {
			t.Errorf("the ServiceMonitor does not select the headless service, because of %s", key)
		}
	}
	rules := all["PrometheusRule/iot-mqadmin"].Spec.Groups[0].Rules
	if want := strings.Count(readFile(t, "../../docs/guides/monitor/alerts.yaml"), "- alert:"); len(rules) != want {
		t.Errorf("the chart has %d of %d alerts", len(rules), want)
	}
	job := `up{job="` + nodes.Metadata.Labels[monitor.JobLabel] + `"}`
	if !slices.ContainsFunc(rules, func(r struct{ Expr string }) bool { return strings.Contains(r.Expr, job) }) {
		t.Errorf("no alert watches %s", job)
	}
}

func TestSystemChartRefusesBadValues(t *testing.T) {
	need(t, "helm")
	for values, want := range map[string]string{
		"replicaCount=0": "at least 1",
		"replicaCount=2,persistentVolume.enabled=false":         "two replicas need",
		"service.mqtts.enabled=true":                            "set tls.secretName",
		"service.admin.enabled=true":                            "set tls.secretName",
		"service.mqtt.enabled=false":                            "enable at least one",
		"podAntiAffinity=yes":                                   "soft or hard",
		"settings.message_store.copies=1":                       "as one key",
		"definitionsSecret=mine,definitions.bans[0].user=anna":  "not both",
		"service.loadBalancerSourceRanges={192.0.2.0/24}":       "needs service.type LoadBalancer",
		"service.mqtt.nodePort=1883":                            "service.mqtt.nodePort needs service.type",
		"service.sessionAffinity=ClientIP":                      "sessionAffinity",
		"witness.enabled=true,replicaCount=3":                   "is for a pair",
		"ingress.enabled=true,ingress.hosts={mqtt.example.com}": "needs service.api.enabled",
		"probes.liveness.httpGet.path=/health":                  "httpGet",
		`commonLabels.app\.kubernetes\.io/name=x`:               "selects the pods",
		"rbac.create=true":                                      "rbac",
		`podLabels.app\.kubernetes\.io/name=x`:                  "selects the pods",
	} {
		if r := clustertest.Run(t.Context(), "helm", "template", "mqadmin", "chart", "--set", values); r.Code == 0 || !strings.Contains(r.Stderr, want) {
			t.Errorf("%s: exit code %d, want %q in: %s", values, r.Code, want, r.Stderr)
		}
	}
}

func TestSystemChartUsesValues(t *testing.T) {
	need(t, "helm")
	for _, c := range []struct {
		values       string
		want, absent []string
	}{
		{
			values: `{service: {admin: {enabled: true}}, tls: {secretName: certificate}, networkPolicy: {enabled: true}}`,
			want:   []string{"admin.listener = '0.0.0.0:8890'", "admin.certfile", "name: mqadmin-admin", "containerPort: 8890", `[{"port":"admin"}]`},
		},
		{
			values: `
image: {tag: 20270101}
service: {type: LoadBalancer, loadBalancerSourceRanges: [192.0.2.0/24], loadBalancerIP: 192.0.2.7, externalTrafficPolicy: Local, labels: {tier: 1}}
securityContext: {runAsUser: 1000450001, runAsGroup: 0}
statefulset: {podAnnotations: {first: a}, podLabels: {third: c}}
podAnnotations: {second: b}
podLabels: {fourth: d}
priorityClassName: high
topologySpreadConstraints: [{topologyKey: zone}]
persistentVolume: {storageClass: "-"}
pdb: {minAvailable: 0}
settings: {max_offline_messages: null}`,
			want: []string{
				`"mqadmin:20270101"`, `loadBalancerSourceRanges: ["192.0.2.0/24"]`, `loadBalancerIP: "192.0.2.7"`, `externalTrafficPolicy: "Local"`,
				`tier: "1"`, "runAsUser: 1000450001", "runAsGroup: 0", "fsGroup: 10000", "first: a", "second: b", "third: c", "fourth: d",
				`priorityClassName: "high"`, `{"app.kubernetes.io/name":"mqadmin"}},"topologyKey":"zone"}`, `storageClassName: ""`, "minAvailable: 0",
			},
			absent: []string{"max_offline_messages", "maxUnavailable"},
		},
		{
			values: `
serviceAccount: {create: true, annotations: {example.com/role: mqtt}}
affinity: {podAntiAffinity: {}, nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: []}}}
initContainers: [{name: prepare}]
extraVolumes: [{name: scripts, emptyDir: {}}]
extraVolumeMounts: [{name: scripts, mountPath: /scripts}]
probes: {liveness: {failureThreshold: 17}}
service: {api: {enabled: true}}
ingress: {enabled: true, className: edge, hosts: [mqtt.example.com], tlsSecretName: web}
networkPolicy: {enabled: true, apiFrom: [{ipBlock: {cidr: 192.0.2.0/24}}]}`,
			want: []string{
				`serviceAccountName: "mqadmin"`, "example.com/role: mqtt", "nodeSelectorTerms", "name: prepare", "mountPath: /scripts", "failureThreshold: 17",
				`ingressClassName: "edge"`, `host: "mqtt.example.com"`, `secretName: "web"`, "cidr: 192.0.2.0/24", "name: mqadmin-test",
			},
			absent: []string{"kubernetes.io/hostname", "failureThreshold: 6"},
		},
		{values: "networkPolicy: {enabled: true, extraIngress: [{ports: [{port: 1884}]}]}", want: []string{"port: 1884", "{port: cluster}"}},
		{values: "witness: {enabled: true}", want: []string{"partition: 1", "update-witness", "post-upgrade,post-rollback", "statefulsets/scale"}},
		{values: "witness: {enabled: true, manualUpdate: true}", want: []string{"partition: 1"}, absent: []string{"update-witness", "Role"}},
		{values: "replicaCount: 2", want: []string{"STARTUP_WAIT"}, absent: []string{"--reserve", "witness", "partition", "Role"}},
		{values: "{replicaCount: 2, settings: {cluster.startup_wait: 5s}}", absent: []string{"STARTUP_WAIT"}},
		{values: "securityContext: {runAsUser: null, runAsGroup: null, fsGroup: null}", want: []string{"runAsNonRoot: true"}, absent: []string{"runAsUser", "10000"}},
		{values: "{chartDefaults: null, securityContext: null, podLabels: null}", want: []string{"fsGroup: 10000"}}, // --reuse-values after 0.5.0
	} {
		file := filepath.Join(t.TempDir(), "values.yaml")
		writeFile(t, file, c.values)
		got := render(t, "--values="+file)
		parseObjects(t, got)
		for _, text := range slices.Concat(c.want, c.absent) {
			if want := slices.Contains(c.want, text); strings.Contains(got, text) != want {
				t.Errorf("%s\nthe manifests contain %s: %v, want %v", c.values, text, !want, want)
			}
		}
	}
}

func TestSystemChartWithWitness(t *testing.T) {
	need(t, "helm")
	text := render(t, "--set=witness.enabled=true,witness.nodeSelector.site=c,nodeSelector.disk=ssd,commonLabels.team=iot")
	all := parseObjects(t, text)
	pair, witness := all["StatefulSet/mqadmin"].Spec, all["StatefulSet/mqadmin-witness"].Spec
	if pair.Replicas != 2 || witness.Replicas != 1 {
		t.Fatalf("there are %d data nodes and %d witnesses", pair.Replicas, witness.Replicas)
	}
	for role, spec := range map[string]podSpec{"data": pair.Template.Spec, "witness": witness.Template.Spec} {
		broker := spec.Containers[0]
		if isWitness := slices.ContainsFunc(broker.Env, func(v variable) bool { return v.Value == "witness" }); isWitness != (role == "witness") {
			t.Errorf("the %s pod has the wrong role", role)
		}
		if !slices.Contains(broker.Lifecycle.PreStop.Exec.Command, "--reserve") {
			t.Errorf("the %s pod can stop together with another one", role)
		}
		want := map[string]map[string]string{"data": {"disk": "ssd"}, "witness": {"site": "c"}}[role]
		if d := cmp.Diff(want, spec.NodeSelector); d != "" {
			t.Errorf("the nodeSelector of the %s pod: %s", role, d)
		}
	}
	if n := strings.Count(text, "topologyKey: topology.kubernetes.io/zone"); n != 2 {
		t.Errorf("%d of the two StatefulSets prefer a zone of their own", n)
	}
	if budget := fmt.Sprint(all["PodDisruptionBudget/mqadmin"].Spec.Selector); !strings.Contains(budget, "[mqadmin mqadmin-witness]") {
		t.Errorf("the disruption budget selects %s", budget)
	}
	for name, o := range all {
		if o.Metadata.Labels["team"] != "iot" || o.Metadata.Labels["app.kubernetes.io/instance"] != "mqadmin" {
			t.Errorf("%s has the labels %v", name, o.Metadata.Labels)
		}
	}
}

// A running pod mounts its config maps by name, so new settings must not arrive under an old name.
func TestSystemChartKeepsSettingsFromRunningPods(t *testing.T) {
	need(t, "helm")
	before := parseObjects(t, render(t))
	after := parseObjects(t, render(t, "--is-upgrade", "--set=settings.max_ofline_messages=1"))
	for name, o := range after {
		if _, existed := before[name]; existed && strings.Contains(o.Data["broker.conf"], "max_ofline_messages") {
			t.Errorf("the new setting is in %s", name)
		}
	}
	if !strings.Contains(after["ConfigMap/mqadmin-check"].Data["broker.conf"], "max_ofline_messages") || after["Job/mqadmin-check"].Kind == "" {
		t.Error("no job checks the new setting")
	}
}

// "helm upgrade --reuse-values" replaces the defaults by those of the installed chart, which lack the newer values.
func TestSystemChartWithoutNewerValues(t *testing.T) {
	need(t, "helm")
	newer := []string{
		"witness", "commonLabels", "ingress", "networkPolicy", "skipSettingsCheck", "extraVolumes", "extraVolumeMounts", "initContainers",
		"serviceAccount", "probes", "test", "affinity",
	}
	common := []string{"template", "mqadmin", "chart", "--is-upgrade", "--values=kubernetes.values.yaml"}
	without := run(t, "helm", append(common, "--set="+strings.Join(newer, "=null,")+"=null")...)
	if d := cmp.Diff(run(t, "helm", common...), without); d != "" {
		t.Error(d)
	}
}
