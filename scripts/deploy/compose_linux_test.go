package deploy

import (
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

const (
	tutorialPage = top + "docs/getting-started/first-container.md"
	installPage  = top + "docs/getting-started/install.md"
	manualImage  = "mqadmin:latest"
)

// composeFile has fields for the parts of a Compose file that the tests change, and keeps all others.
type composeFile struct {
	Services map[string]*service
	Volumes  map[string]map[string]string
	Rest     map[string]any `yaml:",inline"`
}

type service struct {
	Image       string
	Container   string `yaml:"container_name"`
	DNS         string
	Environment map[string]string
	Ports       []string
	MemoryLimit string         `yaml:"mem_limit,omitempty"`
	Rest        map[string]any `yaml:",inline"`
}

// project is a Compose file of the manual with the image and the names of a sandbox, and with its ports on loopback.
type project struct {
	*sandbox
	target
	program []string
	file    composeFile
	nodes   []node
}

type node struct {
	service, container string
	// console has the address at which the file publishes the console, and the one that the test uses instead. Both may be empty.
	console struct{ published, address string }
}

func newProject(s *sandbox, text string) *project {
	p := &project{sandbox: s, program: findCompose(s)}
	if err := yaml.Unmarshal([]byte(text), &p.file); err != nil {
		s.t.Fatal(err)
	}
	for _, name := range slices.Sorted(maps.Keys(p.file.Services)) {
		v, address := p.file.Services[name], s.reserveAddress()
		if v.Image != manualImage || len(v.Ports) < 1 || len(v.Ports) > 2 {
			s.t.Fatalf("the service %s must have the image %s, a port for MQTT, and at most one for the console: %+v", name, manualImage, v)
		}
		v.Image, v.Container, v.DNS, v.Ports[0] = s.image, s.qualifyName(name), ownResolver, replaceHostPort(v.Ports[0], address)
		n := node{service: name, container: v.Container}
		if len(v.Ports) == 2 {
			n.console.published, n.console.address = strings.TrimSuffix(v.Ports[1], ":8890"), s.reserveAddress()
			v.Ports[1] = replaceHostPort(v.Ports[1], n.console.address)
		}
		p.nodes, p.addresses = append(p.nodes, n), append(p.addresses, address)
	}
	for _, volume := range p.file.Volumes {
		if name, ok := volume["name"]; ok { // Compose puts the name of the project before the others
			volume["name"] = s.qualifyName(name)
		}
	}
	return p
}

func replaceHostPort(mapping, address string) string {
	return address + ":" + mapping[strings.LastIndex(mapping, ":")+1:]
}

func findCompose(s *sandbox) []string {
	for _, program := range [][]string{{"docker", "compose"}, {"docker-compose"}} {
		if _, err := s.tryProgram(append(program, "version")...); err == nil {
			return program
		}
	}
	s.t.Skip("needs Docker Compose")
	return nil
}

// newTrio returns compose.yaml, with the file .env that its comment asks for.
func newTrio(s *sandbox) *project {
	need(s.t, "openssl")
	p := newProject(s, readFile(s.t, "compose.yaml"))
	s.runProgram("env", "--chdir="+s.dir, "sh", "-c", findMatch(s.t, regexp.MustCompile(`(printf .*>\.env)\n`), "compose.yaml"))
	p.user, p.password = "alice", findMatch(s.t, regexp.MustCompile(`PASSWORD=(\w+)`), filepath.Join(s.dir, ".env"))
	return p
}

// newPair returns the manual's replacement for two containers of VerneMQ, with the settings of a production pair as VerneMQ's variables.
func newPair(s *sandbox) *project {
	p := newProject(s, findMatch(s.t, regexp.MustCompile("(?s)```yaml\n(services:.*?)```"), installPage))
	writeFile(s.t, filepath.Join(s.dir, ".env"), "COOKIE=0123456789abcdef\n")
	for _, v := range p.file.Services {
		v.Environment["DOCKER_VERNEMQ_ACCEPT_EULA"] = "yes"
		for _, line := range clustertest.PairSettings() {
			if key, value, ok := strings.Cut(line, " = "); ok && key != "distributed_cookie" {
				v.Environment["DOCKER_VERNEMQ_"+strings.ToUpper(strings.ReplaceAll(key, ".", "__"))] = value
			}
		}
	}
	return p
}

// runCompose runs a command on the current state of the file.
func (p *project) runCompose(args ...string) {
	p.t.Helper()
	text, err := yaml.Marshal(p.file)
	if err != nil {
		p.t.Fatal(err)
	}
	file := filepath.Join(p.dir, "compose.yaml")
	writeFile(p.t, file, string(text))
	p.runProgram(slices.Concat(p.program, []string{"--project-name", p.prefix, "--file", file}, args)...)
}

// awaitCopies waits until each node has all members, and a current second copy.
func (p *project) awaitCopies() {
	p.t.Helper()
	for _, n := range p.nodes {
		p.awaitMembers(n.container, len(p.nodes))
		p.awaitSafeStop(n)
	}
}

// awaitHealth also waits until doctor finds nothing critical.
func (p *project) awaitHealth() {
	p.t.Helper()
	p.awaitCopies()
	p.await(func() error {
		// Warnings can be about the machine, or about the workers that a fault has interrupted.
		const warning = 1
		r := clustertest.Run(p.ctx, "docker", "exec", p.nodes[0].container, "mqadmin", "doctor", "--nagios")
		if r.Code == warning && strings.Contains(r.Stdout, "WARNING") {
			p.t.Log(r.Stdout)
		} else if r.Code != 0 {
			return fmt.Errorf("doctor: %s%s", r.Stdout, r.Stderr)
		}
		return nil
	})
}

func (p *project) awaitSafeStop(n node) {
	p.t.Helper()
	p.runAdmin(n.container, "node", "safe-to-stop", "--wait", "--timeout=2m")
}

// awaitJobs waits until the workers on some nodes have finished further jobs.
func (p *project) awaitJobs(nodes []node) {
	p.t.Helper()
	const metric = "mqtt_pubcomp_received"
	p.awaitMetric(nodes, metric, p.sumMetric(nodes, metric)+jobsPerStep)
}

func (p *project) awaitMetric(nodes []node, metric string, goal int64) {
	p.t.Helper()
	p.await(func() error {
		if sum := p.sumMetric(nodes, metric); sum < goal {
			return fmt.Errorf("%s is %d on %v, want %d", metric, sum, nodes, goal)
		}
		return nil
	})
}

func (p *project) sumMetric(nodes []node, metric string) (sum int64) {
	for _, n := range nodes {
		values, err := clustertest.ParseMetrics(p.runAdmin(n.container, "metrics", "show", metric))
		if err != nil {
			p.t.Fatal(err)
		}
		sum += values[metric]
	}
	return sum
}
