package broker

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/cli"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
)

const secretMarker = "kq7Zw2xRt9LmV4pY"

// mistypedForms are ways to get a line with a key and a secret wrong.
var mistypedForms = []string{
	"%s: %s", "%s %s", "%s%s", "%s-%s", "%s.%s", "%s := %s", `"%s" = %s`, "export %s=%s", ";%s = %s", "%s =\n%s", "%s =\n%s=", "%s =\n%s==",
	"%s = '%s", "%s = 'a'%s'", "%s = '''%s", "%s = a$(%s)", "%s = a$(%s", "x%s = %s", "%sx = %s", "allow_anonymous = off %s = %s",
}

func listSecretKeys() (keys []string) {
	for _, key := range config.Keys() {
		if s, _ := config.Lookup(key); s.Secret {
			keys = append(keys, strings.ReplaceAll(key, "$name", "x"))
		}
	}
	return keys
}

func expectNoMarker(t *testing.T, place, text string) {
	t.Helper()
	if i := strings.Index(text, secretMarker[:6]); i >= 0 {
		t.Errorf("%s shows the secret: %q", place, text[max(i-100, 0):i+6])
	}
}

func TestMistypedLinesShowNoSecret(t *testing.T) {
	for _, key := range listSecretKeys() {
		for _, form := range append([]string{"%s = %s"}, mistypedForms...) {
			line := fmt.Sprintf(form, key, secretMarker)
			c, err := config.Parse("test.conf", []byte(line), config.Options{})
			var out strings.Builder
			if fmt.Fprint(&out, err); err == nil {
				fmt.Fprint(&out, c.Warnings(), c.Effective(&out))
			}
			expectNoMarker(t, line, out.String())
		}
	}
}

// runAdmin returns both outputs of a command.
func runAdmin(t *testing.T, b *Broker, input string, args ...string) (stdout, stderr string) {
	var out, notes strings.Builder
	sys := cli.System{In: strings.NewReader(input), Out: &out, Err: &notes, Getenv: func(string) string { return "" }}
	if isVirtual(t) {
		sys.Dial = func(context.Context) (grpc.ClientConnInterface, error) { return adminConn(t, b), nil }
	}
	cli.Run(t.Context(), append([]string{"mqadmin", "--socket", b.cfg.String("admin.socket")}, args...), sys)
	return out.String(), notes.String()
}

// A running node has a marker in every secret setting, first in valid lines and then in mistyped ones.
func TestSecretsAreInNoOutput(t *testing.T) {
	dir, address := t.TempDir(), "ann:"+secretMarker+"@127.0.0.1:9/hook?token="+secretMarker
	valid := []string{
		"log.audit = on", "http_module.console.auth.mode = noauth", "listener.http.default.http_modules = [console,vmq_status_http,vmq_metrics_http]",
		"plugins.vmq_webhooks = on", "vmq_webhooks.x.hook = on_client_gone", "vmq_webhooks.x.endpoint = http://" + address,
	}
	mistyped := []string{"vmq_webhooks.x.endpoint = " + address}
	commands := []string{"webhooks register hook=on_publish endpoint=" + address, "set vmq_webhooks.x.endpoint=" + address}
	for _, key := range listSecretKeys() {
		if s, _ := config.Lookup(key); s.Status != config.Refused {
			valid = append(valid, key+" = "+secretMarker)
		}
		mistyped = append(mistyped, key+": "+secretMarker)
		commands = append(commands, "set --all "+key+"="+secretMarker+"2", "set x"+key+"="+secretMarker)
	}
	var lines atomic.Pointer[[]string]
	lines.Store(&valid)
	logFile := filepath.Join(dir, "console.log")
	b := runBroker(t, testBrokerWith(t, logging.Options{Console: "file", ConsoleFile: logging.File{Path: logFile}}, func() []string { return *lines.Load() }, dir))
	var shown strings.Builder
	for i, file := range [][]string{valid, slices.Concat(valid, mistyped)} {
		lines.Store(&file)
		report := filepath.Join(dir, fmt.Sprint("report", i, ".tar.gz"))
		for _, command := range append(commands, "config diff", "config reload", "config show", "doctor", "events", "audit show -o json", "webhooks show",
			"listener show", "bridge show", "export --omit-secrets", "diff -f - --prune", "node report --for 0 file="+report) {
			stdout, stderr := runAdmin(t, b, "settings: {}", strings.Fields(command)...)
			expectNoMarker(t, command, stdout+stderr)
			shown.WriteString(stdout + stderr)
		}
		commands = nil
		packed, err := os.ReadFile(report)
		if err != nil {
			t.Fatal(err)
		}
		expectNoMarker(t, "the report", inflate(t, string(packed)))
		expectNoMarkerOnPages(t, "http://"+addressOf(t, b, "listener.http.default"))
	}
	for _, want := range []string{`expected "=" after "distributed_cookie"`, "<redacted>", "graphite_api_key: {keep: true}"} {
		if !strings.Contains(shown.String(), want) {
			t.Errorf("no command has printed %s", want)
		}
	}
	log, err := os.ReadFile(logFile)
	if err != nil {
		t.Fatal(err)
	}
	expectNoMarker(t, "the log", string(log))
}

// expectNoMarkerOnPages follows the links of the console.
func expectNoMarkerOnPages(t *testing.T, base string) {
	paths, link := []string{"/console/", "/status", "/status.json", "/metrics"}, regexp.MustCompile(`href="(/console/[a-z/-]+)"`)
	for i := 0; i < len(paths); i++ {
		_, text := browse(t, http.DefaultClient, base+paths[i])
		expectNoMarker(t, paths[i], text)
		for _, match := range link.FindAllStringSubmatch(text, -1) {
			if !slices.Contains(paths, match[1]) {
				paths = append(paths, match[1])
			}
		}
	}
	if len(paths) < 10 {
		t.Errorf("only these pages were found: %v", paths)
	}
}

func TestExportOmitsSecretsUnlessAsked(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveBroker(t)
		runAdmin(t, b, "", "set", "--all", "graphite_api_key="+secretMarker)
		stdout, stderr := runAdmin(t, b, "", "export", "--include-secrets")
		if !strings.Contains(stdout, secretMarker) || !strings.Contains(stderr, "graphite_api_key") {
			t.Errorf("%s%s", stdout, stderr)
		}
		for _, format := range []string{"yaml", "json", "jsonl", "api"} {
			file, stderr := runAdmin(t, b, "", "export", "-o", format)
			expectNoMarker(t, format, file+stderr)
			if stdout, more := runAdmin(t, b, file, "apply", "-f", "-", "--prune", "--yes"); stdout+more != "Nothing changed\n" {
				t.Errorf("%s: %s%s", format, stdout, more)
			}
		}
	})
}
