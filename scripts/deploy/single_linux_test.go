package deploy

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// testUsersAndMounts runs the broker as other users than the image's, with a volume and with a directory of the host.
func testUsersAndMounts(s *sandbox) {
	owner, dir := cmp.Or(os.Getuid(), 1234), filepath.Join(s.dir, "data")
	if err := cmp.Or(os.Mkdir(dir, 0o755), os.Chown(dir, owner, -1)); err != nil {
		s.t.Fatal(err)
	}
	const login = "--env=DOCKER_VERNEMQ_USER_ALICE=" + password
	args := append([]string{"docker"}, s.listRunArgs(s.qualifyName("refused"))...)
	_, err := s.tryProgram(append(args, login, "--volume="+dir+":/var/lib/mqadmin", s.image)...)
	if text := fmt.Sprint(err); !strings.Contains(text, "chown") || !strings.Contains(text, "10000") {
		s.t.Errorf("with the directory of another user, the broker does not say what to do: %v", err)
	}

	for user, source := range map[string]string{fmt.Sprint(owner, ":", owner): dir, "50001:0": s.qualifyName("data")} {
		container, address := s.qualifyName("broker"), s.reserveAddress()
		flags := []string{login, "--user=" + user, "--read-only", "--volume=" + source + ":/var/lib/mqadmin", "--publish=" + address + ":1883", s.image}
		s.startBroker(container, flags...)
		s.runAdmin(container, "group", "add", "name=billing", "topic=jobs/#")
		s.stopBroker(container)
		s.runDocker("rm", "--volumes", container)

		s.startBroker(container, flags...)
		if out := s.runAdmin(container, "group", "show"); !strings.Contains(out, "billing") {
			s.t.Errorf("the next container of the user %s has lost the group:\n%s", user, out)
		}
		s.sendJobs(target{addresses: []string{address}, user: "alice", password: password})
		s.runDocker("rm", "--force", "--volumes", container)
	}
}

// testHealthCheck runs the image's own check at a shorter interval, and lets the broker hang.
func testHealthCheck(s *sandbox) {
	container := s.qualifyName("broker")
	awaitStatus := func(want string) {
		s.await(func() error {
			if got := s.inspect(container, "{{.State.Health.Status}} {{json .State.Health.Log}}"); !strings.HasPrefix(got, want) {
				return fmt.Errorf("the container is not %s: %s", want, got)
			}
			return nil
		})
	}
	s.startBroker(container, "--health-interval=1s", "--health-timeout=5s", "--health-retries=1", s.image)
	awaitStatus("healthy")
	s.runDocker("kill", "--signal=STOP", container)
	awaitStatus("unhealthy")
	s.runDocker("kill", "--signal=CONT", container)
	awaitStatus("healthy")
}
