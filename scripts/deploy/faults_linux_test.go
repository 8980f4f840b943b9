package deploy

import (
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var hasFaults = flag.Bool("docker-faults", false, "stop, kill, pause, disconnect and upgrade containers under load")

// TestSystemDockerFaults injects each fault into a new cluster under mqadmin bench. No job may be lost or repeated, and the
// commands of the manual must make the cluster healthy again.
func TestSystemDockerFaults(t *testing.T) {
	if !*hasFaults {
		t.Skip("run make soak STEPS=docker")
	}
	needEngine(t)
	image := loadImage(t, findArchive(t))
	t.Run("pair", func(t *testing.T) { injectFaults(t, image, newPair) })
	t.Run("trio", func(t *testing.T) { injectFaults(t, image, newTrio) })
}

func injectFaults(t *testing.T, image string, newCluster func(*sandbox) *project) {
	for _, fault := range []struct {
		name, memoryLimit string
		startsOld         bool
		inject            func(*project)
	}{
		{name: "stop", inject: stopEachNode},
		{name: "kill", inject: killNode},
		{name: "pause", inject: pauseNode},
		{name: "disconnect", inject: disconnectNode},
		{name: "down", inject: recreateWithNewAddresses},
		{name: "volume", inject: deleteVolume},
		{name: "memory", memoryLimit: "256m", inject: sendLargeJobs},
		{name: "upgrade", startsOld: true, inject: func(p *project) { upgradeNodes(p, image) }},
	} {
		t.Run(fault.name, func(t *testing.T) {
			t.Parallel()
			first := image
			if fault.startsOld {
				first = loadImage(t, findOldArchive(t))
			}
			p := newCluster(newSandbox(t, first))
			for _, v := range p.file.Services {
				v.MemoryLimit = fault.memoryLimit
				if password, ok := v.Environment["MQADMIN_USER_ALICE"]; ok && fault.startsOld { // that image knows only VerneMQ's variable
					v.Environment["DOCKER_VERNEMQ_USER_ALICE"] = password
				}
			}
			p.runCompose("up", "-d")
			p.awaitCopies()
			load := p.startBench(p.target, "--for=1h", "--rate=15", "--job-time=50ms")
			p.awaitJobs(p.nodes)
			fault.inject(p)
			p.awaitHealth()
			p.awaitJobs(p.nodes)
			p.awaitShortBacklog()
			load.interrupt()
			p.sendJobs(p.target) // the clients of the load have left the node that failed
			for _, n := range p.nodes {
				if state := p.inspect(n.container, "{{.State.Status}} {{.RestartCount}}"); state != "running 0" {
					t.Errorf("the broker of %s has ended by itself; its state and restarts are: %s", n.service, state)
				}
			}
		})
	}
}

// awaitTakeover waits until the clients of a node that is down have moved to the others, and jobs flow there.
func (p *project) awaitTakeover(down node) {
	p.t.Helper()
	others := slices.DeleteFunc(slices.Clone(p.nodes), func(n node) bool { return n == down })
	p.awaitMetric(others, "active_mqtt_connections", benchPublishers+benchWorkers)
	p.awaitJobs(others)
}

// awaitShortBacklog lets the workers catch up, because bench waits for them only briefly after an interruption.
func (p *project) awaitShortBacklog() {
	p.t.Helper()
	p.await(func() error {
		out := p.runAdmin(p.nodes[0].container, "group", "show", "--jq", "[.groups[].unfinished | tonumber] | add")
		if count, err := strconv.Atoi(out); err != nil || count > 3*benchWorkers {
			return fmt.Errorf("%s jobs are unfinished", out)
		}
		return nil
	})
}

func stopEachNode(p *project) {
	for _, n := range p.nodes {
		p.awaitSafeStop(n)
		p.stopBroker(n.container)
		p.awaitTakeover(n)
		p.runDocker("start", n.container)
		p.awaitMembers(n.container, len(p.nodes))
	}
}

func killNode(p *project) {
	n := p.nodes[0]
	p.runDocker("kill", n.container)
	p.awaitTakeover(n)
	p.runDocker("start", n.container)
}

func pauseNode(p *project) {
	n := p.nodes[0]
	p.runDocker("pause", n.container)
	defer p.runDocker("unpause", n.container)
	p.awaitTakeover(n)
}

func disconnectNode(p *project) {
	n, network := p.nodes[0], p.prefix+"_default"
	p.runDocker("network", "disconnect", network, n.container)
	p.awaitTakeover(n)
	p.runDocker("network", "connect", "--alias", n.service, network, n.container)
}

// recreateWithNewAddresses starts the new containers in another order, so that their addresses change even in the same subnet.
func recreateWithNewAddresses(p *project) {
	const template = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}"
	former := map[node]string{}
	for _, n := range p.nodes {
		former[n] = p.inspect(n.container, template)
	}
	order := slices.SortedFunc(slices.Values(p.nodes), func(a, b node) int { return strings.Compare(former[a], former[b]) })
	p.removeAnonymousVolumesAfter(func() { p.runCompose("down") })
	for _, n := range slices.Concat(order[1:], order[:1]) {
		p.runCompose("up", "-d", n.service)
		if p.inspect(n.container, template) == former[n] {
			p.t.Fatalf("%s has kept the address %s", n.service, former[n])
		}
	}
}

// removeAnonymousVolumesAfter removes the volumes that the sandbox could not find once their containers are gone.
func (p *project) removeAnonymousVolumesAfter(removeContainers func()) {
	var volumes []string
	for _, n := range p.nodes {
		volumes = append(volumes, slices.DeleteFunc(p.listVolumes(n), p.isNamedVolume)...)
	}
	removeContainers()
	for _, volume := range volumes {
		p.runDocker("volume", "rm", volume)
	}
}

func (p *project) listVolumes(n node) []string {
	return strings.Fields(p.inspect(n.container, volumeNames))
}

func (p *project) isNamedVolume(name string) bool { return strings.HasPrefix(name, p.prefix) }

func deleteVolume(p *project) {
	n := p.nodes[1]
	volumes := p.listVolumes(n)
	p.runDocker("rm", "--force", n.container)
	p.runDocker(append([]string{"volume", "rm"}, volumes...)...)
	p.awaitTakeover(n)
	p.runCompose("up", "-d", n.service)
	if len(p.nodes) == 2 { // with a majority, the node rejoins by itself
		p.await(func() error { // Compose returns before the new broker listens
			_, err := p.tryProgram("docker", "exec", p.nodes[0].container, "mqadmin", "cluster", "replace", "node=VerneMQ@"+n.service, "--dry-run")
			return err
		})
		p.runAdmin(p.nodes[0].container, "cluster", "replace", "node=VerneMQ@"+n.service, "--yes")
	}
}

// sendLargeJobs sends 500 MB to workers that take less than 8 MB a second.
func sendLargeJobs(p *project) {
	p.startBench(p.target, "--count=4000", "--size=128KB", "--job-time=100ms").expectEachJobOnce(0)
}

func upgradeNodes(p *project, image string) {
	for _, v := range p.file.Services {
		v.Image = image
	}
	for _, n := range p.nodes {
		p.awaitSafeStop(n)
		p.runCompose("up", "-d", n.service)
		p.awaitMembers(n.container, len(p.nodes))
		if got := p.inspect(n.container, "{{.Config.Image}}"); got != image {
			p.t.Fatalf("%s still runs %s", n.service, got)
		}
		p.awaitJobs(p.nodes)
	}
	p.runAdmin(p.nodes[0].container, "cluster", "finalize", "--yes")
}
