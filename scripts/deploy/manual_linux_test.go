package deploy

import (
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// dockerCommand matches a command on a line of its own or after &&, also in a comment. In running text, only docker exec has all
// its arguments.
var dockerCommand = regexp.MustCompile("(?m)(?:^[#$ ]*|&& )docker ([^#&\n]+)|`docker (exec [^`]+)`")

// testManual runs the Docker commands of each page in their order. testFirstContainer runs those of the tutorial.
func testManual(s *sandbox) {
	pages := []string{"compose.yaml"}
	err := filepath.WalkDir(top+"docs", func(path string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(path, ".md") && path != tutorialPage {
			pages = append(pages, path)
		}
		return err
	})
	if err != nil {
		s.t.Fatal(err)
	}
	for _, page := range pages {
		commands := dockerCommand.FindAllStringSubmatch(strings.ReplaceAll(readFile(s.t, page), "\\\n", ""), -1)
		if commands == nil {
			if slices.Contains([]string{installPage, "compose.yaml"}, page) {
				s.t.Errorf("found no Docker command in %s", page)
			}
			continue
		}
		s.t.Run(filepath.Base(page), func(t *testing.T) {
			t.Parallel()
			r := &reader{sandbox: newSandbox(t, s.image)}
			for _, match := range commands {
				r.runCommand(strings.Fields(match[1] + match[2]))
			}
			if r.cluster != nil {
				r.cluster.awaitHealth()
				r.cluster.expectConsoles()
				r.sendJobs(r.cluster.target)
			}
		})
	}
}

// reader follows one page of the manual in a sandbox.
type reader struct {
	*sandbox
	cluster *project // nil before the first command of Compose
}

func (r *reader) runCommand(args []string) {
	r.t.Log("docker", strings.Join(args, " "))
	switch args[0] {
	case "load": // loadImage has done that
		if !slices.Equal(args[1:], []string{"-i", "dist/mqadmin.oci.tar"}) {
			r.t.Error("the command does not load the archive of make image")
		}
	case "run":
		r.runContainer(args[1:])
	case "exec":
		r.runDocker(append([]string{"exec", r.qualifyName(args[1])}, args[2:]...)...)
	case "compose":
		if r.cluster == nil {
			r.cluster = newTrio(r.sandbox)
		}
		if args[1] == "exec" {
			args = slices.Insert(args, 2, "-T") // the test has no terminal
		}
		r.cluster.runCompose(args[1:]...)
	default:
		r.t.Fatal("the test cannot confine this command to its sandbox; add a case for it")
	}
}

// runContainer takes the arguments of docker run, and sends jobs with the login that they create.
func (r *reader) runContainer(words []string) {
	var to target
	var args []string
	name := "unnamed"
	for ; len(words) > 1; words = words[1:] {
		flag := words[0]
		if flag == "-d" || flag == "--rm" { // the sandbox does both
			continue
		}
		words = words[1:]
		value := words[0]
		switch flag {
		case "--name":
			name = value
			continue
		case "-p":
			address := r.reserveAddress()
			if value = replaceHostPort(value, address); strings.HasSuffix(value, ":1883") {
				to.addresses = append(to.addresses, address)
			}
		case "-v":
			value = r.qualifyName(value)
		case "-e":
			if login, ok := strings.CutPrefix(value, "MQADMIN_USER_"); ok {
				user, secret, _ := strings.Cut(login, "=")
				to.user, to.password = strings.ToLower(user), secret
			}
		case "--stop-timeout", "--restart":
		default:
			r.t.Fatalf("the test cannot confine %s to its sandbox; add a case for it", flag)
		}
		args = append(args, flag, value)
	}
	if len(words) == 0 || words[0] != manualImage && words[0]+":latest" != manualImage {
		r.t.Fatalf("the command does not end with the image %s", manualImage)
	}
	r.startBroker(r.qualifyName(name), append(args, r.image)...)
	r.sendJobs(to)
	r.runAdmin(r.qualifyName(name), "config", "reload")
}

func testVerneMQExample(s *sandbox) {
	p := newPair(s)
	p.runCompose("up", "-d")
	p.awaitHealth()
	s.sendJobs(p.target)
	for _, c := range []struct{ command, want string }{
		{"vernemq ping", "pong"},
		{"vmq-admin cluster show", "VerneMQ@vmq0"},
		{"vmq-admin show max_inflight_messages", "1000"},
		{"vmq-admin show data_dir", "/vernemq/data/mqadmin"},
	} {
		if out := s.runDocker(append([]string{"exec", p.nodes[1].container}, strings.Fields(c.command)...)...); !strings.Contains(out, c.want) {
			s.t.Errorf("%s does not print %s:\n%s", c.command, c.want, out)
		}
	}
}
