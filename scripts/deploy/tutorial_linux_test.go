package deploy

import (
	"fmt"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/browser"
)

// tutorialBlock matches a block of the tutorial for Docker, with the text that it prints and its commands.
var tutorialBlock = regexp.MustCompile("(?s)<!-- run: container(?:; prints: ([^\n]*))? -->\n```sh\n(.*?)```")

// testFirstContainer follows the tutorial for Docker in a shell, and then uses the console in a browser outside the container.
func testFirstContainer(s *sandbox) {
	need(s.t, "mosquitto_pub")
	need(s.t, "mosquitto_sub")
	c := firstContainer{sandbox: s, container: s.qualifyName("mqtt"), mqtt: s.reserveAddress(), console: s.reserveAddress()}
	var printed, publish string
	for _, block := range tutorialBlock.FindAllStringSubmatch(readFile(s.t, tutorialPage), -1) {
		for command := range strings.Lines(strings.ReplaceAll(block[2], "\\\n", "")) {
			if printed = c.runCommand(command); strings.HasPrefix(command, "mosquitto_pub ") {
				publish = command
			}
		}
		if !strings.Contains(printed, block[1]) {
			s.t.Fatalf("%s printed %q, not %q", block[2], printed, block[1])
		}
	}
	link, isLink := strings.CutPrefix(printed, "http://127.0.0.1:8890/") // the port that the tutorial publishes
	if !isLink || publish == "" {
		s.t.Fatalf("the tutorial must publish a job, and end with a link to the console, not with %q", printed)
	}
	if dead := s.runAdmin(c.container, "dead-letter", "show", "--jq=.dead_letters|length"); dead != "0" {
		s.t.Errorf("the worker has left %s dead letters", dead)
	}
	expectOnlyALogin(s.t, c.console)

	b := browser.Start(s.t, "http://"+c.console+"/")
	b.Open(link, ".page-overview")
	b.Do("choosing the group", browser.Click(`//nav/a[.="Groups"]`), browser.Click(`//main//a[.="billing"]`), browser.WaitVisible(".page-group"))
	c.runCommand(strings.Replace(publish, "first job", "second job", 1))
	b.Do("watching the job arrive", browser.WaitVisible(`//main//*[contains(text(), "second job")]`))
}

// firstContainer is the tutorial's container, with the names and ports of a sandbox.
type firstContainer struct {
	*sandbox
	container     string
	mqtt, console string // on the host
}

func (c firstContainer) runCommand(command string) string {
	c.t.Helper()
	host, port, _ := net.SplitHostPort(c.mqtt)
	switch {
	case command == "make image && docker load -i dist/mqadmin.oci.tar\n": // loadImage has done that
		return ""
	case strings.HasPrefix(command, "docker run "):
		command = c.replaceAll(command, "docker run", "docker "+strings.Join(c.listRunArgs(c.container), " "), " --name mqtt ", " ",
			"-p 127.0.0.1:1883:", "-p "+c.mqtt+":", "-p 127.0.0.1:8890:", "-p "+c.console+":", "-v mqtt:", "-v "+c.container+":", manualImage, c.image)
	case strings.HasPrefix(command, "docker exec "):
		command = c.replaceAll(command, "docker exec mqtt ", "docker exec "+c.container+" ")
	case strings.HasPrefix(command, "mosquitto_"):
		command = fmt.Sprintf("%s -h %s -p %s", strings.TrimSpace(command), host, port)
	default:
		c.t.Fatalf("the test cannot confine this command to its sandbox; add a case for it: %s", command)
	}
	return c.runProgram("sh", "-c", "exec "+command)
}

// replaceAll fails if the command lacks one of the old texts, because it would then leave the sandbox.
func (c firstContainer) replaceAll(command string, oldAndNew ...string) string {
	c.t.Helper()
	for pair := range slices.Chunk(oldAndNew, 2) {
		if !strings.Contains(command, pair[0]) {
			c.t.Fatalf("the command lacks %q: %s", pair[0], command)
		}
		command = strings.Replace(command, pair[0], pair[1], 1)
	}
	return command
}

// expectOnlyALogin checks that a visitor of the console's port gets nothing but the login page.
func expectOnlyALogin(t *testing.T, address string) {
	t.Helper()
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	get := func(path string) *http.Response {
		resp, err := client.Get("http://" + address + path)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		return resp
	}
	for _, path := range []string{"/", "/console/", "/console/clients", "/console/manual"} {
		if at := get(path).Request.URL.Path; at != "/console/login" {
			t.Errorf("without a login, %s leads to %s", path, at)
		}
	}
	for _, path := range []string{"/metrics", "/health", "/status", "/status.json", "/api/v1/session/show", "/api/v2/clients", "/api/v3/cluster"} {
		if resp := get(path); resp.StatusCode != http.StatusNotFound {
			t.Errorf("the console's port answers %s with %s", path, resp.Status)
		}
	}
}

// expectConsoles checks that each node's link has the port that the file publishes, and logs a visitor in.
func (p *project) expectConsoles() {
	p.t.Helper()
	for _, n := range p.nodes {
		expectOnlyALogin(p.t, n.console.address)
		target, hasPort := strings.CutPrefix(p.runAdmin(n.container, "console"), "http://"+n.console.published+"/")
		if !hasPort {
			p.t.Fatalf("%s is published on %s, but its link is %s", n.service, n.console.published, target)
		}
		req, err := http.NewRequestWithContext(p.ctx, http.MethodGet, "http://"+n.console.address+"/"+target, nil)
		if err != nil {
			p.t.Fatal(err)
		}
		resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
		if err != nil {
			p.t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != http.StatusSeeOther || len(resp.Cookies()) != 1 {
			p.t.Errorf("the link of %s gives %s and the cookies %v", n.service, resp.Status, resp.Cookies())
		}
	}
}

// testSharedNetwork starts two brokers in one network namespace, as --network=host does. Only the first gets the console's port.
func testSharedNetwork(s *sandbox) {
	first, second := s.qualifyName("first"), s.qualifyName("second")
	s.startBroker(first, s.image)
	s.runDocker("run", "--pull=never", "--detach", "--name="+second, "--network=container:"+first, "--env=BROKER_LISTENER__TCP__DEFAULT=0.0.0.0:1884",
		"--env=BROKER_LISTENER__HTTP__DEFAULT=127.0.0.1:8898", "--env=BROKER_LISTENER__VMQ__CLUSTERING=127.0.0.1:44054", s.image)
	s.awaitMembers(second, 1)
	if link, err := s.tryProgram("docker", "exec", second, "mqadmin", "console"); !strings.Contains(fmt.Sprint(err), "does not serve the web console") {
		s.t.Errorf("the second broker has the link %q: %v", link, err)
	}
}
