package clustertest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// envModules names a directory with node_modules; by default it is
// mqadmin-interop in the user's cache directory, where ".ci/run interop" installs it.
const envModules = "MQADMIN_NODE_MODULES"

// debianModules has the modules of packages such as node-mqtt, for machines without access to npm.
const debianModules = "/usr/share/nodejs"

// FindPaho returns a Python interpreter that has Paho, or the missing part.
func FindPaho(ctx context.Context) (python string, err error) {
	for _, program := range []string{"/usr/bin/python3", "python3"} { // Debian's packages belong to the first
		if Run(ctx, program, "-c", "import paho.mqtt.client").Code == 0 {
			return program, nil
		}
	}
	return "", errors.New("the Python library Paho is not installed (Debian package python3-paho-mqtt)")
}

// FindNodeModule returns the node program and the directory that contains a module, or the missing part.
func FindNodeModule(name string) (program, modules string, err error) {
	program, err = exec.LookPath("node")
	if err != nil {
		return "", "", errors.New("node is not installed (Debian package nodejs)")
	}
	dir := os.Getenv(envModules)
	if dir == "" {
		cache, err := os.UserCacheDir()
		if err != nil {
			return "", "", err
		}
		dir = filepath.Join(cache, "mqadmin-interop")
	}
	for _, modules := range []string{filepath.Join(dir, "node_modules"), debianModules} {
		if _, err := os.Stat(filepath.Join(modules, name)); err == nil {
			return program, modules, nil
		}
	}
	return "", "", fmt.Errorf("%s is not installed: npm install --prefix %s %s, or name another directory in %s", name, dir, name, envModules)
}
