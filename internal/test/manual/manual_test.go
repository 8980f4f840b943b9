package manual

import (
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/config"
)

// foreign has the code spans that look like our commands, flags or settings, but belong to other
// programs or are quoted output.
var foreign = []string{"--config-file", "--config-val", "broker serves", "epoll_pwait", "epoll_wait", "on_message", "script hook", "too_complex"}

func TestPagesMentionOnlyWhatExists(t *testing.T) {
	c := newChecker(t)
	if len(c.pages) < 30 {
		t.Fatalf("found only %d pages", len(c.pages))
	}
	for _, name := range slices.Sorted(maps.Keys(c.pages)) {
		for _, problem := range c.checkPage(c.pages[name]) {
			t.Error(problem)
		}
	}
	for mention, file := range c.mentioned {
		if err := c.checkLink(c.pages["README.md"], mention); err != nil {
			t.Errorf("%s: %s: %v", file, mention, err)
		}
	}
}

func TestMistakesAreFound(t *testing.T) {
	c := newChecker(t)
	for text, want := range map[string]string{
		"`mqadmin session subscribe`":                              "no command subscribe",
		"`session\nsubscribe`":                                     "no command subscribe",
		"`broker rewind`":                                          "no command rewind",
		"`mqadmin --context x cluster show --wid`":                 "no flag --wid",
		"`--no-such-flag`":                                         "no command has the flag",
		"`mqadmin cluster join discovery=n1`":                      "no key discovery",
		"`mqadmin set max_offline_mesages=1 --all`":                "no setting max_offline_mesages",
		"`max_offline_mesages`":                                    "no setting, metric or field",
		"`vmq_jwt.key_fil = x`":                                    "no setting vmq_jwt.key_fil",
		"`make tests`":                                             "no target tests",
		"`internal/session`":                                       "no file internal/session",
		"[x](docs/nothing.md)":                                     "no file docs/nothing.md",
		"[x](README.md#nothing)":                                   "no heading #nothing",
		"```ini\nlistener.tcp.a.certfil = x\n```":                  "no setting listener.tcp.a.certfil",
		"```sh\nx=$(sudo mqadmin api-key make)\n```":               "no command make",
		"```text\n$ bin/mqadmin cluster show --any-nodes | x\n```": "no flag --any-nodes",
	} {
		if got := c.checkPage(parsePage("test.md", text)); len(got) != 1 || !strings.Contains(got[0], want) {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

type checker struct {
	*repository
	programs
	sections map[string]bool // the first parts of settings with a dot, such as "listener"
	suffixes map[string]bool // the ends of settings, such as "pool_size"
}

func newChecker(t *testing.T) *checker {
	c := &checker{repository: readRepository(t), programs: newPrograms(), sections: map[string]bool{}, suffixes: map[string]bool{}}
	for _, key := range config.Keys() {
		parts := strings.Split(key, ".")
		c.sections[parts[0]] = c.sections[parts[0]] || len(parts) > 1
		for i := range parts {
			c.suffixes[strings.Join(parts[i:], ".")] = true
		}
	}
	return c
}

func (c *checker) checkPage(p *page) (problems []string) {
	report := func(s snippet, err error) {
		if err != nil {
			problems = append(problems, fmt.Sprintf("%s:%d: %q: %v", p.path, s.line, s.text, err))
		}
	}
	for _, s := range p.links {
		report(s, c.checkLink(p, s.text))
	}
	for _, s := range p.code {
		switch command, isPrompt := strings.CutPrefix(s.text, "$ "); {
		case s.language == "" && s.text != "" && !slices.Contains(foreign, s.text):
			report(s, c.checkSpan(s.text))
			report(s, c.checkName(s.text))
		case s.language == "```sh" || s.language == "```bash" || isPrompt:
			report(s, c.checkLine(strings.TrimSpace(command)))
			report(s, c.checkMake(command))
		case s.language == "```ini":
			if key, _, ok := strings.Cut(s.text, " = "); ok && !strings.HasPrefix(key, "#") && !isSetting(key) {
				report(s, fmt.Errorf("there is no setting %s", key))
			}
		}
	}
	return problems
}

func (c *checker) checkLink(from *page, target string) error {
	if strings.Contains(target, "://") {
		return nil
	}
	file, anchor, _ := strings.Cut(target, "#")
	to := from
	if file != "" {
		file = path.Join(path.Dir(from.path), file)
		if !c.paths[file] {
			return fmt.Errorf("there is no file %s", file)
		}
		to = c.pages[file]
	}
	if anchor != "" && (to == nil || !to.anchors[anchor]) {
		return fmt.Errorf("there is no heading #%s", anchor)
	}
	return nil
}

var (
	repositoryPath = regexp.MustCompile(`^(?:api|cmd|docs|internal|proto|scripts|\.ci|\.github)/[\w./-]*$`)
	sourceFile     = regexp.MustCompile(`^[a-z][\w/-]*\.(?:go|proto|md|sh)$`)
	otherFile      = regexp.MustCompile(`\.(?:conf|config|json|log|lua|pem|crt|key|pid|sock|txt|yaml|journal|acl|passwd|args|id)$`)
	settingOrField = regexp.MustCompile(`^([a-z][\w$]*(?:\.[\w$]+)*)(?: = .*)?$`)
	goIdentifier   = regexp.MustCompile(`[A-Z][a-z]|[a-z][A-Z]`)
)

// checkName checks a span that is the name of a file, setting, metric or field.
func (c *checker) checkName(span string) error {
	m := settingOrField.FindStringSubmatch(span)
	switch {
	case repositoryPath.MatchString(span):
		if !c.paths[strings.TrimRight(span, "./")] {
			return fmt.Errorf("there is no file %s", span)
		}
	case sourceFile.MatchString(span):
		if !c.names[path.Base(span)] {
			return fmt.Errorf("there is no file %s", span)
		}
	case m == nil:
		return c.checkMake(span)
	case isSetting(m[1]) || c.suffixes[m[1]] || otherFile.MatchString(m[1]) || goIdentifier.MatchString(m[1]):
	case strings.Contains(m[1], "."):
		if section, _, _ := strings.Cut(m[1], "."); c.sections[section] && !isSettingPrefix(m[1]) {
			return fmt.Errorf("there is no setting %s", m[1])
		}
	case snakeWord.FindString(m[1]) == m[1] && !c.words[m[1]]:
		return fmt.Errorf("there is no setting, metric or field %s", m[1])
	}
	return nil
}

func (c *checker) checkMake(line string) error {
	if words := strings.Fields(line); len(words) > 1 && words[0] == "make" && !c.targets[words[1]] {
		return fmt.Errorf("the Makefile has no target %s", words[1])
	}
	return nil
}

func isSetting(key string) bool {
	_, ok := config.Lookup(key)
	return ok
}

// isSettingPrefix reports whether key names a group of settings, such as listener.ssl.
func isSettingPrefix(key string) bool {
	return slices.ContainsFunc(config.Keys(), func(k string) bool { return strings.HasPrefix(k, key+".") })
}
