package clustertest_test

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/databasetest"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
)

// example is a section of a guide: the files that it shows, and its commands.
type example struct {
	title string
	files map[string]string // by path
	lines []string
	stdin string
	// needsCertificates is set if the section links to the commands that create test certificates.
	needsCertificates bool
}

// examples returns the sections of a page with examples that run. A comment before a block
// describes it: <!-- file: PATH --> or <!-- run; stdin: TEXT -->.
func examples(t *testing.T, page string) []example {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(repository, page))
	if err != nil {
		t.Fatal(err)
	}
	comment := regexp.MustCompile(`^<!-- (?:file: (.*?)|run(?:; stdin: (.*?))?) -->$`)
	var out []example
	path, mode, inside := "", "", false
	for i, line := range strings.Split(string(text), "\n") {
		m := comment.FindStringSubmatch(line)
		switch {
		case strings.HasPrefix(line, "## ") && !inside:
			out = append(out, example{title: strings.TrimPrefix(line, "## "), files: map[string]string{}})
		case m != nil && !inside && m[1] != "":
			path, mode = m[1], "file"
			out[len(out)-1].files[path] = ""
		case m != nil && !inside:
			mode = "run"
			if m[2] != "" {
				out[len(out)-1].stdin = m[2] + "\n"
			}
		case strings.HasPrefix(line, "```"):
			if inside = !inside; inside && mode == "" && strings.HasPrefix(line, "```sh") {
				t.Errorf("%s:%d: no comment <!-- run --> tells that these commands are run", page, i+1)
			}
			if !inside {
				mode = ""
			}
		case strings.Contains(line, "#test-certificates)"):
			out[len(out)-1].needsCertificates = true
		case inside && mode == "file":
			out[len(out)-1].files[path] += line + "\n"
		case inside && mode == "run":
			out[len(out)-1].lines = append(out[len(out)-1].lines, line)
		}
	}
	return out
}

// accessPrelude is the reader's shell: sudo is not needed, and both programs mean the broker of
// the test, which has directories and ports of its own. A second broker has its own file.
const accessPrelude = `set -eo pipefail
sudo() { "$@"; }
broker() {
	case "$*" in
	passwd*) command broker "$@" ;;
	*--config*) env -u BROKER_LISTENER__VMQ__CLUSTERING broker "$@" ;;
	*) command broker "$@" --config "$ETC/broker.conf" --data-dir "$ETC/data" --run-dir "$ETC/run" --log-dir "$ETC/log" ;;
	esac
}
mqadmin() {
	case "$*" in
	*context*) command mqadmin "$@" ;;
	*) command mqadmin --socket "$ETC/run/admin.sock" "$@" ;;
	esac
}
finish() {
	code=$?
	[ $code = 0 ] || tail -n 30 "$ETC"/log/console.log >&2 || :
	broker stop >/dev/null 2>&1 || :
	[ ! -e "$ETC/paris.conf" ] || broker stop --config "$ETC/paris.conf" >/dev/null 2>&1 || :
	for job in $(jobs -p); do kill "$job" 2>/dev/null || :; done
	exit $code
}
trap finish EXIT
`

// script makes one script of the commands. Those that end in "# refused" have to fail, or
// to say that they were denied: mosquitto_sub ends with 0 then. One in the background with a
// port at its end is a server.
func (e *example) script() string {
	var b strings.Builder
	b.WriteString(accessPrelude)
	for _, line := range e.lines {
		if command, ok := strings.CutSuffix(line, " # refused"); ok {
			line = "if out=$(" + command + " 2>&1) && [[ $out != *denied* ]]; then echo 'not refused: '" + quoteForShell(command) + " >&2; exit 1; fi"
		}
		b.WriteString(line + "\n")
		if server, ok := strings.CutSuffix(line, " &"); ok {
			port := server[strings.LastIndexByte(server, ' ')+1:]
			if _, err := strconv.Atoi(port); err != nil {
				continue
			}
			fmt.Fprintf(&b, "until (exec 3<>/dev/tcp/127.0.0.1/%s) 2>/dev/null; do sleep 0.05; done\n", port)
		}
	}
	return b.String()
}

func quoteForShell(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }

// TestSystemGuides runs the examples of the guides exactly as they are written.
func TestSystemGuides(t *testing.T) {
	t.Parallel()
	skipShort(t)
	certificates := examples(t, "docs/guides/security.md")
	certificates = slices.DeleteFunc(certificates, func(e example) bool { return e.title != "TLS" })
	for page, programs := range map[string][]string{
		"users": {"python3", "psql"}, "bridges": {"mosquitto"}, "scripting": {"python3", "curl"}, "operate": nil, "security": nil, "sinks": {"psql"},
	} {
		t.Run(page, func(t *testing.T) {
			t.Parallel()
			for _, name := range append(programs, "mosquitto_pub", "mosquitto_sub", "openssl", "bash") {
				if _, err := exec.LookPath(name); err != nil {
					t.Skip("the page's examples need " + name)
				}
			}
			for _, e := range examples(t, "docs/guides/"+page+".md") {
				if e.needsCertificates {
					e.lines = append(slices.Clone(certificates[0].lines), e.lines...)
				}
				if len(e.lines) > 0 {
					t.Run(e.title, func(t *testing.T) { e.follow(t) })
				}
			}
		})
	}
}

// ports are those of the page's servers.
var ports = regexp.MustCompile(`\b(1883|1884|8883|8888|8889|44053|44054|8080|5432)\b`)

func (e *example) follow(t *testing.T) {
	etc := t.TempDir()
	free := map[string]string{}
	here := func(text string) string {
		text = ports.ReplaceAllStringFunc(text, func(port string) string {
			switch {
			case free[port] != "":
			case port == "5432":
				free[port] = strconv.Itoa(databasetest.Postgres(t).Settings.Port)
			default:
				address, err := machine.FreeAddress()
				if err != nil {
					t.Fatal(err)
				}
				free[port] = address[strings.LastIndexByte(address, ':')+1:]
			}
			return free[port]
		})
		return strings.ReplaceAll(text, "/etc/mqadmin", etc)
	}
	files := maps.Clone(e.files)
	for _, name := range []string{"mosquitto_pub", "mosquitto_sub"} { // their defaults
		files[name] = "-h 127.0.0.1\n-p 1883\n"
	}
	for path, text := range files {
		path = filepath.Join(etc, strings.TrimPrefix(path, "/etc/mqadmin"))
		if err := os.WriteFile(path, []byte(here(text)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	docs, err := filepath.Abs(filepath.Join(repository, "docs"))
	if err == nil {
		err = os.Symlink(docs, filepath.Join(etc, "docs"))
	}
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-c", here(e.script()))
	cmd.Dir, cmd.Stdin, cmd.WaitDelay = etc, strings.NewReader(e.stdin), 5*time.Second
	cmd.Env = append(os.Environ(), "ETC="+etc, "XDG_CONFIG_HOME="+etc, "PATH="+bin()+string(os.PathListSeparator)+os.Getenv("PATH"),
		"BROKER_LISTENER__VMQ__CLUSTERING="+here("127.0.0.1:44053"))
	if text, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v:\n%s", err, text)
	}
}
