package deploy

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// kubelet runs the pods of the StatefulSet mqadmin, with their volumes, probes and hooks.
type kubelet struct {
	t       *testing.T
	ctx     context.Context
	objects objects
	dir     string
	network string // the first three parts of the addresses

	newRunner func(*pod) runner
}

// runner runs the containers of one pod.
type runner interface {
	// translate adapts an argument, a variable or a file to the place where the container runs.
	translate(c container, text string) string
	prepareVolume(dir string) error
	newContainer(c container) *exec.Cmd
	// newCommand returns a further process in a container.
	newCommand(c container, words []string) *exec.Cmd
	// locatePort returns the address at which the test reaches a port of the pod.
	locatePort(port int) string
}

type pod struct {
	*kubelet
	runner        runner
	spec          podSpec
	name, address string
	loopback      string // replaces 127.0.0.1
	processes     []*exec.Cmd
}

func newKubelet(ctx context.Context, t *testing.T, all objects) *kubelet {
	dir, err := os.MkdirTemp("", "pods") // t.TempDir is too long for the path of a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return &kubelet{
		t: t, ctx: ctx, objects: all, dir: dir, network: fmt.Sprintf("127.%d.%d", 1+rand.IntN(250), rand.IntN(250)),
		newRunner: func(p *pod) runner { return processRunner{p} },
	}
}

// startPod starts a pod from the current objects. A pod that has run before finds its data again.
func (k *kubelet) startPod(number int) *pod {
	p := &pod{
		kubelet: k, spec: k.objects["StatefulSet/mqadmin"].Spec.Template.Spec,
		name: fmt.Sprint("mqadmin-", number), address: fmt.Sprint(k.network, ".", number+1), loopback: fmt.Sprint(k.network, ".", number+101),
	}
	p.runner = k.newRunner(p)
	os.RemoveAll(p.locate("volumes", "run"))
	p.createVolumes()
	p.updateVolumes()
	for _, c := range p.spec.Containers {
		log, err := os.Create(p.locate(c.Name + ".log"))
		if err != nil {
			k.t.Fatal(err)
		}
		cmd := p.runner.newContainer(c)
		cmd.Stdout, cmd.Stderr = log, log
		if err := cmd.Start(); err != nil {
			k.t.Fatal(err)
		}
		p.processes = append(p.processes, cmd)
		k.t.Cleanup(func() {
			_ = cmd.Process.Kill()
			_ = cmd.Wait()
			log.Close()
			if k.t.Failed() {
				k.t.Logf("%s:\n%s", log.Name(), readFile(k.t, log.Name()))
			}
		})
	}
	return p
}

func (p *pod) locate(parts ...string) string {
	return filepath.Join(p.dir, p.name, filepath.Join(parts...))
}

func (p *pod) createVolumes() {
	for _, c := range p.spec.Containers {
		for _, m := range c.VolumeMounts {
			dir := p.locate("volumes", m.Name)
			if err := cmp.Or(os.MkdirAll(dir, 0o755), p.runner.prepareVolume(dir)); err != nil {
				p.t.Fatal(err)
			}
		}
	}
}

// updateVolumes writes the files of secrets and config maps.
func (p *pod) updateVolumes() {
	for _, v := range p.spec.Volumes {
		for key := range p.objects["Secret/"+v.Secret.SecretName].Data {
			file := p.locate("volumes", v.Name, key)
			writeFile(p.t, file, p.readSecret(v.Secret.SecretName, key))
			if err := os.Chmod(file, cmp.Or(v.Secret.DefaultMode, 0o644)); err != nil {
				p.t.Fatal(err)
			}
		}
		for _, source := range v.Projected.Sources {
			for key, text := range p.objects["ConfigMap/"+source.ConfigMap.Name].Data {
				writeFile(p.t, p.locate("volumes", v.Name, key), p.runner.translate(p.spec.Containers[0], text))
			}
		}
	}
}

func (k *kubelet) readSecret(name, key string) string {
	text, err := base64.StdEncoding.DecodeString(k.objects["Secret/"+name].Data[key])
	if err != nil || len(text) == 0 {
		k.t.Fatalf("the secret %s has no key %s: %v", name, key, err)
	}
	return string(text)
}

func (k *kubelet) addSecret(name string, files map[string]string) {
	data := map[string]string{}
	for key, text := range files {
		data[key] = base64.StdEncoding.EncodeToString([]byte(text))
	}
	k.objects["Secret/"+name] = object{Data: data}
}

func (p *pod) listVariables(c container) (list []string) {
	for _, v := range c.Env {
		value := p.runner.translate(c, v.Value)
		if ref := v.ValueFrom.SecretKeyRef; ref.Name != "" {
			value = p.readSecret(ref.Name, ref.Key)
		} else if v.ValueFrom.FieldRef.FieldPath == "metadata.name" {
			value = p.name
		}
		list = append(list, v.Name+"="+value)
	}
	return list
}

// exec runs a command in the broker's container.
func (p *pod) exec(words ...string) (string, error) {
	out, err := p.runner.newCommand(p.spec.Containers[0], words).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %q: %w: %s", p.name, words, err, out)
	}
	return string(out), nil
}

func (p *pod) mustExec(words ...string) string {
	p.t.Helper()
	out, err := p.exec(words...)
	if err != nil {
		p.t.Fatal(err)
	}
	return out
}

// resolvePort returns the address of a named port of the broker's container.
func (p *pod) resolvePort(name string) string {
	for _, port := range p.spec.Containers[0].Ports {
		if port.Name == name {
			return p.runner.locatePort(port.ContainerPort)
		}
	}
	p.t.Fatalf("the pod has no port %q", name)
	return ""
}

// resolveService returns the address in this pod to which a service leads. The port is a name or a number.
func (p *pod) resolveService(service, port string) string {
	for _, offered := range p.objects["Service/"+service].Spec.Ports {
		if offered.Name == port || fmt.Sprint(offered.Port) == port {
			return p.resolvePort(offered.TargetPort)
		}
	}
	p.t.Fatalf("the service %s has no port %s", service, port)
	return ""
}

// get returns the body of a page. The token may be empty.
func (p *pod) get(address, path, token string) (string, error) {
	req, err := http.NewRequestWithContext(p.ctx, http.MethodGet, "http://"+address+path, nil)
	if err != nil {
		return "", err
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s%s: %s: %s", address, path, resp.Status, body)
	}
	return string(body), err
}

func (p *pod) check(pr probe) error {
	_, err := p.get(p.resolvePort(pr.HTTPGet.Port), pr.HTTPGet.Path, "")
	return err
}

func (k *kubelet) await(ok func() error) {
	k.t.Helper()
	if err := poll.Await(k.ctx, ok); err != nil {
		k.t.Fatal(err)
	}
}

func (p *pod) awaitReady() {
	p.t.Helper()
	c := p.spec.Containers[0]
	p.await(func() error {
		return cmp.Or(p.check(c.StartupProbe), p.check(c.LivenessProbe), p.check(c.ReadinessProbe))
	})
}

// stop runs the hook, and then ends the containers. Unlike Kubernetes, it demands that the hook succeeds.
func (p *pod) stop() {
	p.t.Helper()
	if hook := p.spec.Containers[0].Lifecycle.PreStop.Exec.Command; hook != nil {
		p.mustExec(hook...)
	}
	for i, cmd := range p.processes {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
		if code := cmd.ProcessState.ExitCode(); code != 0 && code != 128+int(syscall.SIGTERM) {
			p.t.Fatalf("%s: the container %s ended with %d", p.name, p.spec.Containers[i].Name, code)
		}
	}
}
