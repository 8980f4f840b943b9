package config

import (
	"fmt"
	"iter"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/base/platform"
	"github.com/mqadmin/mqadmin/internal/base/textfile"
)

// Warning is about a setting that was given but does nothing (yet), or that
// was perhaps not meant as it stands.
type Warning struct {
	Key    string
	Origin Origin
	Text   string
}

// String gives "file:line: text".
func (w Warning) String() string { return w.Origin.String() + ": " + w.Text }

// builder turns statements into a Config.
type builder struct {
	opts   *Options
	report *report
	c      *Config
	// container is set if the broker replaces VerneMQ's container image.
	container *container
}

func (b *builder) build(statements []statement, file string) (*Config, error) {
	b.c = &Config{entries: map[string]*entry{}, hasFile: file != ""}
	b.applyStatements(statements)
	if b.report.isFull() {
		return nil, b.report.err()
	}
	if b.container = b.detectContainer(); b.container != nil {
		b.c.home = b.container.home
		b.container.readFiles()
	} else if file != "" {
		b.c.home = findInstallation(file)
		b.readErlangFiles(filepath.Dir(file))
	}
	b.readEnvironment()
	for _, key := range sorted(maps.Keys(b.opts.Flags)) {
		at := Origin{Kind: FromFlag}
		b.set(key, b.opts.Flags[key], at, at)
	}
	if b.container != nil {
		b.container.applyDefaults()
	}
	sub := substitution{reader: &reader{opts: b.opts, report: b.report}, raw: b.c.entries}
	keys := sorted(maps.Keys(b.c.entries))
	for _, key := range keys {
		if e := b.c.entries[key]; e.at.Kind == FromFile {
			if _, ok := sub.expand(e); !ok {
				e.bad = true
			}
		}
	}
	b.chooseDirectories(file)
	for _, key := range keys {
		b.parse(b.c.entries[key])
	}
	b.defaultListeners()
	b.resolveListeners()
	b.warnOfUnreachableNode()
	b.checkSyslog()
	b.checkWebhooks()
	for _, key := range keys {
		b.applyStatus(b.c.entries[key])
	}
	if err := b.report.err(); err != nil {
		return nil, err
	}
	b.addImageConsole()
	b.warnOfExposedFiles()
	return b.c, nil
}

// applyStatements records the values of a file.
func (b *builder) applyStatements(statements []statement) {
	for _, s := range statements {
		if b.report.isFull() {
			return
		}
		b.set(s.key, s.value, s.at, s.valueAt)
		if s.glued {
			b.warn(s.key, s.at, "the value ends at #, which starts a comment; put the value in 'quotes' to keep the #")
		}
		if !s.verbatim {
			b.warnOfInvisible(s.key, s.value, s.at)
		}
	}
}

// warnOfInvisible reports a character in a value that the operator probably cannot see.
func (b *builder) warnOfInvisible(key, value string, at Origin) {
	for _, r := range value {
		if isInvisible(r) {
			b.warn(key, at, fmt.Sprintf("the value of %s contains the invisible character %U; delete it unless it is intended", key, r))
			return
		}
	}
}

// set records one value; the last one for a key wins.
func (b *builder) set(key, value string, at, valueAt Origin) {
	key = canonicalKey(key)
	s, ok := lookup(key)
	if !ok {
		b.report.add(at, "unknown setting %q%s", key, didYouMean(key))
		return
	}
	b.c.entries[key] = &entry{key: key, set: s, value: value, at: at, valueAt: valueAt}
}

// chooseDirectories chooses the values of the placeholders.
func (b *builder) chooseDirectories(file string) {
	c := b.c
	given := func(key, otherwise string) string {
		if e := c.entries[key]; e != nil && !e.bad && e.value != "" {
			return b.resolvePath(e, e.value)
		}
		return otherwise
	}
	if file != "" {
		c.dirs = map[string]string{
			"<data>": given("data_dir", b.defaultDataDir()), "<run>": given("run_dir", platform.RunDir()),
			"<log>": given("log_dir", platform.LogDir()), "<etc>": filepath.Dir(file), "<share>": "/usr/share/mqadmin",
		}
		if b.container != nil {
			c.dirs["<etc>"] = b.container.path("etc")
		}
		if c.home != "" && b.opts.exists(filepath.Join(c.home, "share", "lua")) {
			c.dirs["<share>"] = filepath.Join(c.home, "share")
		}
		return
	}
	data := given("data_dir", "data")
	c.dirs = map[string]string{
		"<data>": data, "<run>": given("run_dir", filepath.Join(data, "run")), "<log>": given("log_dir", filepath.Join(data, "log")),
		"<etc>": filepath.Join(data, "etc"), "<share>": filepath.Join(data, "share"),
	}
}

// parse reads the text of e.
func (b *builder) parse(e *entry) {
	if e.bad {
		return
	}
	if err := e.checkUnit(); err != nil {
		e.bad = true
		b.report.add(e.valueAt, "%s: %v", e.key, err)
		return
	}
	v, err := e.set.parse(e.value)
	if err == nil && e.set.check != nil && !e.set.check(v) {
		err = e.set.expected()
	}
	if err != nil {
		e.bad = true
		b.report.add(e.valueAt, "%s: expected %s%s%s", e.key, err, e.describeFound(), e.hint())
		return
	}
	if path, ok := v.(string); ok && (e.set.Type == TypeFile || e.set.Type == TypeDir) {
		v = b.resolvePath(e, path)
	}
	e.parsed = b.c.expandDirectories(e.set, v)
}

// hint returns a likely correction of a wrong value.
func (e *entry) hint() string {
	text := strings.ToLower(e.value)
	if e.set.Type == TypeFlag {
		switch text {
		case "true", "yes", "1", "enable", "enabled", on:
			return "; did you mean on?"
		case "false", "no", "0", "disable", "disabled", off:
			return "; did you mean off?"
		}
	}
	return e.nameHint()
}

// nameHint guesses which known key was meant by one that ends in a free name:
// listener.tcp.max_conections is a well-formed listener.
func (e *entry) nameHint() string {
	last := len(e.set.words) - 1
	if strings.HasPrefix(e.set.words[last], "$") {
		for _, near := range nearest(e.key, 8) {
			if settings().literal[near] != nil && human.EditDistance(near, e.key) <= 2 {
				return "; did you mean " + near + "?"
			}
		}
	}
	return ""
}

// applyStatus reports a setting that was given although it has no effect or is not supported.
func (b *builder) applyStatus(e *entry) {
	s := e.set
	if e.bad || e.idle || e.at.Kind == FromDefault {
		return
	}
	if text := DescribeAmbiguity(e.key, e.value); text != "" {
		b.warn(e.key, e.at, text)
	}
	if s.MustExist && e.value != "" {
		b.mustExist(e)
	}
	if s.Needs != "" && !b.isEnabled(e) {
		return
	}
	switch s.Status {
	case NoEffect:
		b.warn(e.key, e.at, e.key+" has no effect: "+s.Reason)
	case Refused:
		if e.value != s.Default && !reflect.DeepEqual(e.parsed, b.c.defaultOf(s)) {
			b.report.add(e.valueAt, "%s is not supported: %s%s", e.describeChoice(), s.Reason, e.nameHint())
		}
	case Works:
	}
}

// isEnabled reports whether the flag that e depends on is on.
func (b *builder) isEnabled(e *entry) bool {
	key := bind(e.set.words, e.key, e.set.Needs)
	if n := b.c.entries[key]; n != nil {
		return n.parsed == true
	}
	s, ok := lookup(key)
	return ok && s.Default == on
}

func (b *builder) warn(key string, at Origin, text string) {
	if w := (Warning{Key: key, Origin: at, Text: text}); !slices.Contains(b.c.warnings, w) {
		b.c.warnings = append(slices.Clip(b.c.warnings), w) // a clone shares the array with its original
	}
}

// mustExist demands that a file can be read and holds at least one PEM block.
func (b *builder) mustExist(e *entry) {
	path, _ := e.parsed.(string)
	text, err := (&reader{opts: b.opts}).read(path)
	if err != nil {
		b.report.add(e.valueAt, "%s: %v", e.key, err)
		return
	}
	switch blocks, err := textfile.Blocks(text); {
	case err != nil:
		b.report.add(e.valueAt, "%s: %s: %v", e.key, path, err)
	case len(blocks) == 0:
		b.report.add(e.valueAt, "%s: %s does not contain a PEM block (-----BEGIN …)", e.key, path)
	}
}

// checkSyslog rejects settings that do not work with syslog over TLS.
func (b *builder) checkSyslog() {
	c := b.c
	e := c.entries["log.syslog.remote.protocol"]
	if e == nil || e.bad || e.parsed != "tls" || !c.isOn("log.syslog") {
		return
	}
	if f := c.entries["log.syslog.format"]; f == nil || f.parsed != "rfc5424" {
		b.report.add(e.valueAt, "log.syslog.remote.protocol = tls needs log.syslog.format = rfc5424")
	}
	if c.String("log.syslog.remote.tls.cafile") == "" {
		b.report.add(e.valueAt, "log.syslog.remote.protocol = tls needs log.syslog.remote.tls.cafile")
	}
}

// isOn reports whether a flag is set to on. Unlike Flag, it tolerates an invalid value.
func (c *Config) isOn(key string) bool {
	e := c.entries[key]
	return e != nil && e.parsed == true
}

func sorted(keys iter.Seq[string]) []string { return slices.Sorted(keys) }
