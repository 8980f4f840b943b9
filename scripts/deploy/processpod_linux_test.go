package deploy

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// processRunner runs the containers of a pod as ordinary processes. The pod's loopback address replaces its DNS name and 0.0.0.0.
// Each container has a directory, which is put before its absolute paths.
type processRunner struct{ *pod }

func (p processRunner) locatePort(port int) string { return fmt.Sprint(p.address, ":", port) }

// prepareVolume lets everybody write, as Kubernetes does with an empty directory.
func (processRunner) prepareVolume(dir string) error { return os.Chmod(dir, 0o777) }

func (p processRunner) newContainer(c container) *exec.Cmd {
	p.mountVolumes(c)
	if c.Command == nil {
		return p.newCommand(c, []string{"/usr/bin/broker", "console"})
	}
	return p.newCommand(c, c.Command)
}

func (p processRunner) mountVolumes(c container) {
	writeFile(p.t, p.locate(c.Name, "/etc/mqadmin/broker.conf"), p.translate(c, readFile(p.t, imageFile)))
	writeFile(p.t, p.locate(c.Name, "/etc/mqadmin/vmq.acl"), "topic #\n")
	for _, m := range c.VolumeMounts {
		volume, link := p.locate("volumes", m.Name), p.locate(c.Name, m.MountPath)
		os.Remove(link)
		err := cmp.Or(os.MkdirAll(filepath.Dir(link), 0o755), os.Symlink(volume, link))
		if err != nil {
			p.t.Fatal(err)
		}
	}
}

// translate replaces the variables, names, addresses and paths of a container.
func (p processRunner) translate(c container, text string) string {
	text = strings.NewReplacer("$(POD_NAME)", p.name, "0.0.0.0", p.address, "127.0.0.1", p.loopback).Replace(text)
	// The pods must find each other before they are ready.
	if service := p.objects["StatefulSet/mqadmin"].Spec.ServiceName; p.objects["Service/"+service].Spec.PublishNotReadyAddresses {
		for i := range 3 {
			text = strings.ReplaceAll(text, fmt.Sprintf("mqadmin-%d.%s", i, service), fmt.Sprint(p.network, ".", i+1))
		}
	}
	return regexp.MustCompile(`/(etc|var|run)/`).ReplaceAllString(text, p.locate(c.Name)+"$0")
}

func (p processRunner) newCommand(c container, words []string) *exec.Cmd {
	cmd := exec.CommandContext(p.ctx, filepath.Join(clustertest.Bin(), filepath.Base(words[0])))
	for _, word := range words[1:] {
		cmd.Args = append(cmd.Args, p.translate(c, word))
	}
	// These are the defaults in the image.
	for _, v := range []string{"BROKER_RUN_DIR=/run/mqadmin", "MQADMIN_SOCKET=/run/mqadmin/admin.sock"} {
		cmd.Env = append(cmd.Env, p.translate(c, v))
	}
	cmd.Env = append(cmd.Env, p.listVariables(c)...)
	return cmd
}
