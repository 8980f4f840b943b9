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
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// kubelet runs the containers of the StatefulSet mqadmin as ordinary processes. Each pod has a loopback address, which replaces
// its DNS name and 0.0.0.0. Each container has a directory, which is put before its absolute paths.
type kubelet struct {
	t       *testing.T
	ctx     context.Context
	objects objects
	dir     string
	network string // the first three parts of the addresses
}

type pod struct {
	*kubelet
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
	return &kubelet{t: t, ctx: ctx, objects: all, dir: dir, network: fmt.Sprintf("127.%d.%d", 1+rand.IntN(250), rand.IntN(250))}
}

// startPod starts a pod from the current objects. A pod that has run before finds its data again.
func (k *kubelet) startPod(number int) *pod {
	p := &pod{
		kubelet: k, spec: k.objects["StatefulSet/mqadmin"].Spec.Template.Spec,
		name: fmt.Sprint("mqadmin-", number), address: fmt.Sprint(k.network, ".", number+1), loopback: fmt.Sprint(k.network, ".", number+101),
	}
	os.RemoveAll(p.locate("volumes", "run"))
	p.updateVolumes()
	for _, c := range p.spec.Containers {
		p.mountVolumes(c)
		words := c.Command
		if words == nil {
			words = []string{"/usr/bin/broker", "console"}
		}
		log, err := os.Create(p.locate(c.Name + ".log"))
		if err != nil {
			k.t.Fatal(err)
		}
		cmd := p.newCommand(c, words)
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

// updateVolumes writes the files of secrets and config maps.
func (p *pod) updateVolumes() {
	for _, v := range p.spec.Volumes {
		for key := range p.objects["Secret/"+v.Secret.SecretName].Data {
			writeFile(p.t, p.locate("volumes", v.Name, key), p.readSecret(v.Secret.SecretName, key))
		}
		for key, text := range p.objects["ConfigMap/"+v.ConfigMap.Name].Data {
			writeFile(p.t, p.locate("volumes", v.Name, key), p.translate(p.spec.Containers[0], text))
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

func (p *pod) mountVolumes(c container) {
	writeFile(p.t, p.locate(c.Name, "/etc/mqadmin/broker.conf"), p.translate(c, readFile(p.t, imageFile)))
	writeFile(p.t, p.locate(c.Name, "/etc/mqadmin/vmq.acl"), "topic #\n")
	for _, m := range c.VolumeMounts {
		volume, link := p.locate("volumes", m.Name), p.locate(c.Name, m.MountPath)
		os.Remove(link)
		// Kubernetes lets everybody write to an empty directory.
		err := cmp.Or(os.MkdirAll(volume, 0o777), os.Chmod(volume, 0o777), os.MkdirAll(filepath.Dir(link), 0o755), os.Symlink(volume, link))
		if err != nil {
			p.t.Fatal(err)
		}
	}
}

// translate replaces the variables, names, addresses and paths of a container.
func (p *pod) translate(c container, text string) string {
	text = strings.NewReplacer("$(POD_NAME)", p.name, "0.0.0.0", p.address, "127.0.0.1", p.loopback).Replace(text)
	// The pods must find each other before they are ready.
	if service := p.objects["StatefulSet/mqadmin"].Spec.ServiceName; p.objects["Service/"+service].Spec.PublishNotReadyAddresses {
		for i := range 3 {
			text = strings.ReplaceAll(text, fmt.Sprintf("mqadmin-%d.%s", i, service), fmt.Sprint(p.network, ".", i+1))
		}
	}
	return regexp.MustCompile(`/(etc|var|run)/`).ReplaceAllString(text, p.locate(c.Name)+"$0")
}

func (p *pod) newCommand(c container, words []string) *exec.Cmd {
	cmd := exec.CommandContext(p.ctx, filepath.Join(clustertest.Bin(), filepath.Base(words[0])))
	for _, word := range words[1:] {
		cmd.Args = append(cmd.Args, p.translate(c, word))
	}
	// These are the defaults in the image.
	for _, v := range []string{"BROKER_RUN_DIR=/run/mqadmin", "MQADMIN_SOCKET=/run/mqadmin/admin.sock"} {
		cmd.Env = append(cmd.Env, p.translate(c, v))
	}
	for _, v := range c.Env {
		value := p.translate(c, v.Value)
		if ref := v.ValueFrom.SecretKeyRef; ref.Name != "" {
			value = p.readSecret(ref.Name, ref.Key)
		} else if v.ValueFrom.FieldRef.FieldPath == "metadata.name" {
			value = p.name
		}
		cmd.Env = append(cmd.Env, v.Name+"="+value)
	}
	return cmd
}

// exec runs a command in the broker's container.
func (p *pod) exec(words ...string) (string, error) {
	out, err := p.newCommand(p.spec.Containers[0], words).CombinedOutput()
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
			return fmt.Sprint(p.address, ":", port.ContainerPort)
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
