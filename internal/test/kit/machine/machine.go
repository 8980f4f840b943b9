// Package machine keeps the properties of the machine away from the tests that use real sockets, disks or processes.
package machine

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// isolatedVariable tells a test program that its parent has prepared the environment, and may have added to it on purpose.
const isolatedVariable = "MQADMIN_TEST_ISOLATED"

// userSetting matches the variables that would lead a test to a real cluster, or change the output of a program.
var userSetting = regexp.MustCompile(`^(BROKER_|DOCKER_VERNEMQ_|MQADMIN_(ADDRESS|CONTEXT|SOCKET|TOKEN|SORT)|NOTIFY_SOCKET|FORCE_COLOR|CLICOLOR|COLUMNS)`)

// Tests is implemented by *testing.M.
type Tests interface{ Run() int }

// Isolate is for TestMain. The tests get temporary directories that are short enough for a Unix socket, the usual umask, the figures
// of FixDiskUsage, and none of the user's settings for broker and mqadmin. The connections of http.DefaultClient end with the tests.
func Isolate(m Tests) Tests { return isolated{m} }

type isolated struct{ tests Tests }

// Run implements Tests.
func (i isolated) Run() int {
	// A client that has to wait for a connection dials another, and may never use it. On Linux, a broker accepts a silent connection
	// only after a second. If the broker stops before that, nobody closes the connection, and goleak reports its goroutines.
	defer http.DefaultClient.CloseIdleConnections()
	FixDiskUsage()
	if os.Getenv(isolatedVariable) != "" {
		return i.tests.Run()
	}
	emptyDir, err := os.MkdirTemp("", "mqadmin-config")
	defer os.RemoveAll(emptyDir)
	if err := errors.Join(err, prepareFiles(), hideUserSettings(emptyDir), os.Setenv(isolatedVariable, "1")); err != nil {
		fmt.Fprintln(os.Stderr, "preparing the environment of the tests:", err)
		return 1
	}
	return i.tests.Run()
}

func hideUserSettings(emptyDir string) error {
	var errs []error
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); userSetting.MatchString(name) {
			errs = append(errs, os.Unsetenv(name))
		}
	}
	if dir, err := os.UserConfigDir(); err == nil && os.Getenv("GOENV") == "" { // the go command still needs its own settings
		errs = append(errs, os.Setenv("GOENV", filepath.Join(dir, "go", "env")))
	}
	return errors.Join(append(errs, os.Setenv("XDG_CONFIG_HOME", emptyDir))...)
}
