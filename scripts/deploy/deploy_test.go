// Package deploy tests that the broker understands what the manifests give it.
package deploy

import (
	"flag"
	"os"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

func TestMain(m *testing.M) {
	flag.Parse()
	if *usesCluster { // the programs are in the image, and kubectl may need the user's settings to log in
		os.Exit(m.Run())
	}
	os.Exit(clustertest.Main(m))
}

// imageFile is the configuration of the container image.
const imageFile = "../image/files/broker.conf"

// check reads the image's configuration with a container's environment.
func check(t *testing.T, name string, environ []string) {
	t.Helper()
	cfg, err := config.Load(imageFile, config.Options{Environ: environ})
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	for _, w := range cfg.Warnings() {
		t.Errorf("%s: %v", name, w)
	}
	_, host, _ := strings.Cut(cfg.String("nodename"), "@")
	if !strings.Contains(cfg.String("cluster.seeds"), host) {
		t.Errorf("%s: %s is none of the seeds %s", name, host, cfg.String("cluster.seeds"))
	}
	if len(cfg.String("distributed_cookie")) < 16 || len(config.DockerUsers(environ)) != 1 {
		t.Errorf("%s: no cookie or no user", name)
	}
}

func TestCompose(t *testing.T) {
	var file struct {
		Services map[string]struct {
			Environment map[string]string
		}
	}
	text, err := os.ReadFile("compose.yaml")
	if err != nil {
		t.Fatal(err)
	}
	filled := regexp.MustCompile(`\$\{[^}]*\}`).ReplaceAll(text, []byte("0123456789abcdef"))
	if err := yaml.Unmarshal(filled, &file); err != nil {
		t.Fatal(err)
	}
	if len(file.Services) != 3 {
		t.Fatalf("%d services", len(file.Services))
	}
	for name, s := range file.Services {
		var environ []string
		for key, value := range s.Environment {
			environ = append(environ, key+"="+value)
		}
		check(t, name, environ)
	}
}
