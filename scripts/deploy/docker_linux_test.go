package deploy

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// ownResolver keeps the engine from asking the machine's DNS server for the name of a container that is down.
const ownResolver = "127.0.0.1"

// volumeNames is a template for docker inspect.
const volumeNames = `{{range .Mounts}}{{if eq .Type "volume"}}{{.Name}} {{end}}{{end}}`

// TestSystemDocker runs the image under a real engine. TestSystemDockerFaults has the slow cases.
func TestSystemDocker(t *testing.T) {
	needEngine(t)
	t.Parallel()
	image := loadImage(t, findArchive(t))
	for name, test := range map[string]func(*sandbox){
		"manual": testManual, "vernemq": testVerneMQExample, "users": testUsersAndMounts, "health": testHealthCheck, "chart": testChartContainers,
		"first-container": testFirstContainer, "shared-network": testSharedNetwork,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(newSandbox(t, image))
		})
	}
}

// needEngine skips the test unless Docker runs on this machine.
func needEngine(t *testing.T) {
	t.Helper()
	r := clustertest.Run(t.Context(), "docker", "context", "inspect", "--format={{.Endpoints.docker.Host}}")
	if !strings.HasPrefix(r.Stdout, "unix://") {
		t.Skipf("needs a Docker engine on this machine: %s%s", r.Stdout, r.Stderr)
	}
	if r := clustertest.Run(t.Context(), "docker", "version"); r.Code != 0 {
		t.Skipf("needs a running Docker engine: %s", r.Stderr)
	}
}

// sandbox is one test's part of the engine. The names of its containers, networks and volumes begin with a random prefix, by
// which they are removed at the end.
type sandbox struct {
	t             *testing.T
	ctx           context.Context
	prefix, image string
	dir           string
	network       string // of the containers that Compose does not start; empty until there is one
}

func newUniqueName() string { return "mqadmin-test-" + strings.ToLower(rand.Text()[:12]) }

func newSandbox(t *testing.T, image string) *sandbox {
	s := &sandbox{t: t, ctx: limitTime(t), prefix: newUniqueName(), image: image, dir: t.TempDir()}
	t.Cleanup(s.removeAll)
	return s
}

func (s *sandbox) qualifyName(name string) string { return s.prefix + "-" + name }

func (s *sandbox) removeAll() {
	docker := func(args ...string) clustertest.Result {
		r := clustertest.Run(context.WithoutCancel(s.ctx), "docker", args...)
		if r.Code != 0 {
			s.t.Errorf("cleaning up: docker %q: %s", args, r.Stderr)
		}
		return r
	}
	var mounted []string // rm --volumes would spare the anonymous ones that Compose has passed on to a new container
	filter := "--filter=name=" + s.prefix
	for name := range strings.FieldsSeq(docker("ps", "--all", "--format={{.Names}}", filter).Stdout) {
		if s.t.Failed() {
			r := docker("logs", name)
			s.t.Logf("%s printed:\n%s%s", name, r.Stdout, r.Stderr)
		}
		mounted = append(mounted, strings.Fields(docker("container", "inspect", "--format="+volumeNames, name).Stdout)...)
		docker("rm", "--force", name)
	}
	if len(mounted) > 0 {
		docker(append([]string{"volume", "rm", "--force"}, mounted...)...)
	}
	for _, kind := range []string{"network", "volume"} {
		if names := strings.Fields(docker(kind, "ls", "--quiet", filter).Stdout); len(names) > 0 {
			docker(append([]string{kind, "rm"}, names...)...)
		}
	}
}

// tryProgram returns the standard output of a program.
func (s *sandbox) tryProgram(words ...string) (string, error) {
	r := clustertest.Run(s.ctx, words[0], words[1:]...)
	if r.Code != 0 {
		return "", fmt.Errorf("%q ended with %d: %s%s", words, r.Code, r.Stdout, r.Stderr)
	}
	return strings.TrimSpace(r.Stdout), nil
}

func (s *sandbox) runProgram(words ...string) string {
	s.t.Helper()
	out, err := s.tryProgram(words...)
	if err != nil {
		s.t.Fatal(err)
	}
	return out
}

func (s *sandbox) runDocker(args ...string) string {
	s.t.Helper()
	return s.runProgram(append([]string{"docker"}, args...)...)
}

func (s *sandbox) runAdmin(container string, args ...string) string {
	s.t.Helper()
	return s.runDocker(append([]string{"exec", container, "mqadmin"}, args...)...)
}

func (s *sandbox) inspect(container, template string) string {
	s.t.Helper()
	return s.runDocker("container", "inspect", "--format="+template, container)
}

// await checks seldom, because each docker exec costs more than the load of the test.
func (s *sandbox) await(check func() error) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.ctx, 3*poll.Patience)
	defer cancel()
	if err := poll.AwaitEvery(ctx, 2*time.Second, check); err != nil {
		s.t.Fatal(err)
	}
}

func (s *sandbox) reserveAddress() string {
	address, err := machine.FreeAddress()
	if err != nil {
		s.t.Fatal(err)
	}
	return address
}

// listRunArgs returns the first arguments of docker for a new container.
func (s *sandbox) listRunArgs(container string) []string {
	if s.network == "" {
		s.network = s.qualifyName("network")
		s.runDocker("network", "create", s.network)
	}
	return []string{"run", "--pull=never", "--name=" + container, "--network=" + s.network, "--dns=" + ownResolver}
}

// startBroker starts a single node, and waits until it serves. The arguments include the image.
func (s *sandbox) startBroker(container string, args ...string) {
	s.t.Helper()
	s.runDocker(slices.Concat(s.listRunArgs(container), []string{"--detach"}, args)...)
	s.awaitMembers(container, 1)
}

func (s *sandbox) awaitMembers(container string, count int) {
	s.t.Helper()
	s.runAdmin(container, "cluster", "wait", fmt.Sprint("--members=", count), fmt.Sprint("--timeout=", 2*time.Minute))
}

// stopBroker fails unless the broker ends in order, before the engine kills it.
func (s *sandbox) stopBroker(container string) {
	s.t.Helper()
	s.runDocker("stop", container)
	if code := s.inspect(container, "{{.State.ExitCode}}"); code != "0" {
		s.t.Fatalf("docker stop has ended %s with %s", container, code)
	}
}
