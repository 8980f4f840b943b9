package deploy

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// testChartContainers runs two replicas of the chart through a rolling update.
func testChartContainers(s *sandbox) {
	need(s.t, "helm")
	if os.Geteuid() != 0 {
		s.t.Skip("needs root, to give the volumes the owners that they have in a pod")
	}
	k := newKubelet(s.ctx, s.t, objects{})
	k.dir = s.dir // it outlasts the containers
	k.newRunner = func(p *pod) runner {
		return &dockerRunner{pod: p, engine: s, id: rand.Text()[:6], ports: map[int]string{}}
	}
	r := installRelease(k, 2)
	r.checkRollingUpdate()
	for _, p := range r.pods {
		for _, c := range p.spec.Containers {
			const template = "{{.State.Status}} {{.Config.User}} {{.HostConfig.ReadonlyRootfs}} {{.HostConfig.CapDrop}}"
			if got, want := s.inspect(p.runner.(*dockerRunner).nameContainer(c), template), "running 10000:10000 true [ALL]"; got != want {
				s.t.Errorf("the container %s of %s is %q, want %q", c.Name, p.name, got, want)
			}
		}
	}
}

// dockerRunner runs the containers of a pod under Docker, with their user, restrictions, memory limit and mounts. Unlike in a
// pod, each has its own address.
type dockerRunner struct {
	pod    *pod
	engine *sandbox
	id     string // differs after a restart of the pod
	ports  map[int]string
}

func (d *dockerRunner) nameContainer(c container) string {
	return d.engine.qualifyName(d.pod.name + "-" + c.Name + "-" + d.id)
}

func (d *dockerRunner) translate(_ container, text string) string {
	return strings.ReplaceAll(text, "$(POD_NAME)", d.pod.name)
}

func (d *dockerRunner) locatePort(port int) string { return d.ports[port] }

// prepareVolume applies fsGroup. The files in the volume inherit the group.
func (d *dockerRunner) prepareVolume(dir string) error {
	mode := fs.FileMode(0o775)
	if slices.ContainsFunc(d.pod.spec.Volumes, func(v volume) bool { return v.Name == filepath.Base(dir) && v.EmptyDir != nil }) {
		mode = 0o777
	}
	return cmp.Or(os.Chown(dir, 0, d.pod.spec.Security.FSGroup), os.Chmod(dir, mode|fs.ModeSetgid))
}

// newContainer returns an attached client, which passes signals to the container and ends with its exit code.
func (d *dockerRunner) newContainer(c container) *exec.Cmd {
	p, ids := d.pod, d.pod.spec.Security
	args := append(d.engine.listRunArgs(d.nameContainer(c)), "--no-healthcheck", "--hostname="+p.name,
		fmt.Sprintf("--user=%d:%d", ids.RunAsUser, ids.RunAsGroup), fmt.Sprint("--group-add=", ids.FSGroup),
		fmt.Sprint("--read-only=", c.Security.IsRootReadOnly), fmt.Sprint("--security-opt=no-new-privileges=", !c.Security.AllowsEscalation))
	if limit := c.Resources.Limits.Memory; limit != "" {
		args = append(args, "--memory="+limit+"B")
	}
	for _, capability := range c.Security.Capabilities.Drop {
		args = append(args, "--cap-drop="+capability)
	}
	for _, m := range c.VolumeMounts {
		args = append(args, fmt.Sprintf("--mount=type=bind,source=%s,target=%s,readonly=%t", p.locate("volumes", m.Name), m.MountPath, m.IsReadOnly))
	}
	for _, v := range p.listVariables(c) {
		args = append(args, "--env="+v)
	}
	for _, port := range c.Ports {
		d.ports[port.ContainerPort] = d.engine.reserveAddress()
		args = append(args, fmt.Sprint("--publish=", d.ports[port.ContainerPort], ":", port.ContainerPort))
	}
	if len(c.Ports) > 0 {
		args = append(args, "--network-alias="+p.name+"."+p.objects["StatefulSet/mqadmin"].Spec.ServiceName)
	}
	program := []string{d.engine.image}
	if c.Command != nil {
		program = append([]string{"--entrypoint=" + c.Command[0], d.engine.image}, c.Command[1:]...)
	}
	return exec.CommandContext(p.ctx, "docker", append(args, program...)...)
}

func (d *dockerRunner) newCommand(c container, words []string) *exec.Cmd {
	return exec.CommandContext(d.pod.ctx, "docker", append([]string{"exec", d.nameContainer(c)}, words...)...)
}
