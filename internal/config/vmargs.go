package config

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/textfile"
)

const (
	seedsKey = "cluster.seeds"
	// publicCookie is the cookie that every VerneMQ is shipped with.
	publicCookie = "vmq"
)

var (
	// vmArgsWord matches a comment, or a word with its quoted parts.
	vmArgsWord = regexp.MustCompile(`#.*|(?:"(?:[^"\\]|\\.)*"|'[^']*'|\\.|[^\s#"'\\])+`)
	// vmArgsFlag matches the first word of a flag of the Erlang system.
	vmArgsFlag = regexp.MustCompile(`^[-+][A-Za-z]\w*$`)
	// joinCall matches the expression by which VerneMQ's container images join a cluster.
	joinCall = regexp.MustCompile(`^vmq_server_cmd:node_join\('?([^')]+)'?\)\.?$`)
)

// vmFlag is one flag of vm.args with its values.
type vmFlag struct {
	name   string
	values []string
	at     Origin
}

// readErlangFiles reads vm.args in the directory of the configuration file, and warns of the other
// files that VerneMQ would read there.
func (b *builder) readErlangFiles(dir string) {
	for _, name := range []string{"advanced.config", "app.config"} {
		if path := filepath.Join(dir, name); b.opts.exists(path) {
			b.warn(name, Origin{Kind: FromFile, File: path, Line: 1}, "this file has no effect, because the broker does not read Erlang terms; "+
				"move its settings into the configuration file")
		}
	}
	path := filepath.Join(dir, "vm.args")
	if !b.opts.exists(path) {
		return
	}
	at := Origin{Kind: FromFile, File: path, Line: 1, Column: 1}
	data, err := (&reader{opts: b.opts}).read(path)
	if err != nil {
		b.warn("vm.args", at, "the node name and the cookie in this file have no effect: "+err.Error())
		return
	}
	var ignored []string
	for _, f := range b.lexVMArgs(path, string(textfile.Decode(data))) {
		if !b.applyVMFlag(f) && !slices.Contains(ignored, f.name) {
			ignored = append(ignored, f.name)
		}
	}
	if len(ignored) > 0 {
		b.warn("vm.args", at, "these flags have no effect, because there is no Erlang virtual machine: "+strings.Join(ignored, " "))
	}
}

// lexVMArgs splits the file into flags. A flag takes the words up to the next one, also on later lines.
func (b *builder) lexVMArgs(path, text string) []vmFlag {
	var flags []vmFlag
	for i, line := range strings.Split(text, "\n") {
		at := Origin{Kind: FromFile, File: path, Line: i + 1, Column: 1}
		line = strings.Map(func(r rune) rune {
			if isInvisible(r) {
				return ' '
			}
			return r
		}, line)
		if strings.TrimSpace(vmArgsWord.ReplaceAllString(line, "")) != "" {
			b.report.add(at, "a quote is not closed on this line")
			continue
		}
		for _, word := range vmArgsWord.FindAllString(line, -1) {
			last := len(flags) - 1
			awaitsCookie := last >= 0 && flags[last].name == "-setcookie" && flags[last].values == nil && flags[last].at == at
			switch {
			case word[0] == '#':
			case vmArgsFlag.MatchString(word) && !awaitsCookie:
				flags = append(flags, vmFlag{name: word, at: at})
			case last < 0:
				b.report.add(at, "expected a flag such as -name or -setcookie") // the word may be a secret
				return nil
			default:
				flags[last].values = append(flags[last].values, unquote(word))
			}
		}
	}
	return flags
}

// applyVMFlag reports whether the flag has an effect here.
func (b *builder) applyVMFlag(f vmFlag) bool {
	if f.name == "-eval" {
		call := joinCall.FindStringSubmatch(strings.Join(f.values, " "))
		if call != nil && b.container == nil && b.c.entries[seedsKey] == nil { // a container has this line from its last start
			b.setVerbatim(seedsKey, call[1], f.at)
		}
		return call != nil
	}
	if f.name != "-name" && f.name != "-sname" && f.name != "-setcookie" {
		return false
	}
	switch {
	case len(f.values) != 1:
		b.report.add(f.at, "%s: expected one value, found %d", f.name, len(f.values))
	case f.name == "-setcookie":
		b.applyVMCookie(f.values[0], f.at)
	case !checkNodeName(f.values[0]) || strings.Contains(f.values[0], "${"):
		b.warn("nodename", f.at, f.name+" "+f.values[0]+" has no effect: a node name has the form name@host, without variables; set nodename")
	default:
		if e := b.c.entries["nodename"]; e != nil && e.value != f.values[0] && b.container == nil {
			b.warn("nodename", f.at, "the node is named "+f.values[0]+": as in VerneMQ, this line overrides nodename in "+e.at.String())
		}
		b.setVerbatim("nodename", f.values[0], f.at)
	}
	return true
}

// applyVMCookie takes the cookie of vm.args, unless everybody knows it or the configuration file has a secret one.
func (b *builder) applyVMCookie(cookie string, at Origin) {
	e := b.c.entries[CookieKey]
	switch {
	case e != nil && e.value == cookie:
	case cookie == publicCookie || strings.Contains(cookie, "${"):
		b.warn(CookieKey, at, "-setcookie has no effect: its value is VerneMQ's public default or an unexpanded variable; "+
			"for a cluster, set distributed_cookie")
	case e != nil && e.value != publicCookie:
		b.warn(CookieKey, at, "-setcookie has no effect, because distributed_cookie in "+e.at.String()+" takes precedence; VerneMQ would use this line")
	default:
		b.setVerbatim(CookieKey, cookie, at)
	}
}

// setVerbatim records a value of a known setting in which $( has no special meaning.
func (b *builder) setVerbatim(key, value string, at Origin) {
	b.set(key, value, at, at)
	b.c.entries[key].expanded = true
}
