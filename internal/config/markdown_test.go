package config

import (
	"fmt"
	"slices"
	"strings"
)

// Markdown returns docs/reference/configuration.md, generated from the table.
func Markdown() string {
	var b strings.Builder
	b.WriteString(markdownHead)
	for _, title := range areaTitles() {
		var rows []*Setting
		for _, s := range settings().all {
			if s.area == title && s.Status == Works && !s.isListenerOption() {
				rows = append(rows, s)
			}
		}
		if len(rows) == 0 {
			continue
		}
		fmt.Fprintf(&b, "\n## %s\n\n", title)
		writeSettings(&b, rows)
		if title == "Listeners" {
			writeListenerOptions(&b)
		}
	}
	writeMissing(&b)
	return b.String()
}

// isListenerOption reports whether a setting is one that listenerOptions repeats for types
// of listeners.
func (s *Setting) isListenerOption() bool {
	return s.words[0] == "listener" && s.Type != TypeAddress
}

func writeSettings(b *strings.Builder, rows []*Setting) {
	b.WriteString("| setting | default | accepts | change | meaning |\n|---|---|---|---|---|\n")
	for _, s := range rows {
		fmt.Fprintf(b, "| `%s` | %s | %s | %s | %s |\n", s.Key, s.defaultCell(), cell(s.Accepts()), s.changeCell(), s.meaning())
	}
}

func (s *Setting) defaultCell() string {
	switch {
	case s.Inherits != "":
		return "as `" + s.Inherits + "`"
	case s.Default != "":
		return "`" + cell(s.Default) + "`"
	}
	return ""
}

// changeCell describes when a change takes effect.
func (s *Setting) changeCell() string {
	switch {
	case s.Connect:
		return "connect"
	case s.Runtime:
		return "run time"
	}
	return "restart"
}

func (s *Setting) meaning() string {
	text := cell(strings.ReplaceAll(s.Doc, "<", `\<`))
	if len(s.Aliases) > 0 {
		text += " Also called `" + strings.Join(s.Aliases, "`, `") + "`."
	}
	if s.Needs != "" {
		text += " Read only while `" + s.Needs + "` is on."
	}
	return text
}

// writeListenerOptions describes each option once, and shows which listeners have it.
func writeListenerOptions(b *strings.Builder) {
	types := []string{"tcp", "ssl", "ws", "wss", "http", "https", "vmq", "vmqs"}
	var options []option // of one key the first, with the levels of all
	places := map[string]map[string]string{}
	for _, o := range listenerOptions() {
		if o.Status != Works {
			continue
		}
		if places[o.Key] == nil {
			places[o.Key] = map[string]string{}
			options = append(options, o)
		}
		for _, t := range o.types {
			places[o.Key][t] = o.levels.marks()
		}
	}
	slices.SortFunc(options, func(a, b option) int { return strings.Compare(a.Key, b.Key) })
	b.WriteString(listenerHead)
	fmt.Fprintf(b, "| option | %s |\n|---|%s\n", strings.Join(types, " | "), strings.Repeat("---|", len(types)))
	for _, o := range options {
		fmt.Fprintf(b, "| `%s` |", o.Key)
		for _, t := range types {
			fmt.Fprintf(b, " %s |", places[o.Key][t])
		}
		b.WriteString("\n")
	}
	b.WriteString("\n")
	var rows []*Setting
	for i := range options {
		s := &options[i].Setting
		s.Doc = strings.ToUpper(s.Doc[:1]) + s.Doc[1:]
		rows = append(rows, s)
	}
	writeSettings(b, rows)
}

// marks are the letters of the levels at which an option exists.
func (l level) marks() string {
	var marks []byte
	for i, at := range []level{perName, perType, global} {
		if l&at != 0 {
			marks = append(marks, "nta"[i])
		}
	}
	return string(marks)
}

// writeMissing lists the settings of VerneMQ that do nothing here, or that this version refuses.
func writeMissing(b *strings.Builder) {
	b.WriteString(missingHead)
	b.WriteString("| setting | status | why |\n|---|---|---|\n")
	for _, s := range settings().all {
		if s.Status != Works {
			fmt.Fprintf(b, "| `%s` | %s | %s |\n", s.Key, s.Status, cell(s.Reason))
		}
	}
}

func areaTitles() []string {
	var out []string
	for _, a := range areas() {
		out = append(out, a.title)
	}
	return out
}

func cell(s string) string { return strings.ReplaceAll(s, "|", `\|`) }

const listenerHead = `
### Options of listeners

An option is looked up as listener.TYPE.NAME.OPTION (n), then as listener.TYPE.OPTION (t), then as listener.OPTION (a), where the listener's type has these.

`

const missingHead = `
## Settings of VerneMQ that do nothing

Files with these start, unless the status says otherwise.

`

const markdownHead = "<!-- Generated from the table in internal/config: UPDATE_GOLDEN=1 go test ./internal/config -->\n" + `# Configuration

The broker reads a file of ` + "`key = value`" + ` lines, VerneMQ's vernemq.conf among them. ` + "`broker chkconfig`" + ` checks
it, ` + "`broker config effective`" + ` prints what holds, ` + "`broker config describe KEY`" + ` prints one entry of this page.

- One setting per line. A key is words of letters, digits, ` + "`_` and `-`" + `, joined by dots; a dot inside a word is ` + "`\\.`" + `.
- ` + "`#`" + ` begins a comment, also after a value. A value in ` + "`'quotes'`" + ` keeps # and blanks, ` + "`'''three quotes'''`" + ` keep
  several lines, ` + "`''`" + ` is the empty value. There are no other escapes.
- ` + "`include conf.d/*.conf`" + ` reads other files in place, relative to the including file. A pattern may match nothing; a
  file without pattern must exist.
- ` + "`$(other.key)`" + ` is replaced by another setting's value, ` + "`$(<file)`" + ` by the content of a file, in quotes too. Text that
  must hold ` + "`$(`" + ` itself comes from a file.
- The last line for a key wins. The environment wins over the file (` + "`BROKER_LISTENER__TCP__DEFAULT=0.0.0.0:1883`" + ` is
  listener.tcp.default; two underscores are a dot), the command line over both. Variables of VerneMQ's container images
  (` + "`DOCKER_VERNEMQ_LISTENER__TCP__DEFAULT`, `DOCKER_VERNEMQ_USER_name=password`" + `) do the same; BROKER_ wins over them.
- on and off are the only flags. Sizes are bytes or ` + "`64KB`, `10MB`, `1GB`" + ` (binary). Times are numbers of the unit named below,
  or durations such as ` + "`90s` and `1h30m`" + `.
- Double quotes around a whole value are dropped, as VerneMQ's files have them; in secrets they are part of the value.
- ` + "`$name`" + ` in a key of this page is any word.
- ` + "`<data>`, `<run>`, `<log>`" + ` are data_dir, run_dir, log_dir; ` + "`<etc>`" + ` is the directory of the file, ` + "`<share>`" + ` that of
  the installed scripts.
- A relative path is relative to the working directory. In ` + "`DIR/etc/vernemq.conf`" + ` it is relative to DIR, as in VerneMQ,
  unless it exists in the working directory.
- The name, the cookie and the join in a ` + "`vm.args`" + ` next to the file are read, too: see [compat.md](compat.md#erlang-files).
- A file that names no cluster port has listener.vmq.clustering = 127.0.0.1:44053. Without a file there are also
  MQTT on 127.0.0.1:1883 and HTTP on 127.0.0.1:8888, and as long as no MQTT listener leaves loopback, anonymous clients
  may do everything.
- A change takes effect at a restart, at run time (` + "`mqadmin set`" + `, or the file is read again), or for connections made from then on (connect).
- An unknown setting, a bad value or a missing include stops the start with file, line and column (exit code 2).
`
