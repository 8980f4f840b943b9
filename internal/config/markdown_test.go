package config

import (
	_ "embed"
	"fmt"
	"slices"
	"strings"
)

// Markdown returns docs/reference/configuration.md, generated from the table.
func Markdown() string {
	var b strings.Builder
	before, after, _ := strings.Cut(markdownHead, "COMMON SETTINGS\n")
	b.WriteString(before)
	writeCommonSettings(&b)
	b.WriteString(after)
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

// writeCommonSettings lists the settings that most installations need. The defaults come from the table.
func writeCommonSettings(b *strings.Builder) {
	b.WriteString("| setting | default | set it to |\n|---|---|---|\n")
	for _, row := range []struct{ key, purpose string }{
		{"nodename", "Name the node, as `name@host`. The other nodes must be able to reach that host."},
		{"data_dir", "Choose the disk for queued messages and metadata."},
		{"listener.tcp.default", "Accept MQTT clients, for example on `0.0.0.0:1883`."},
		{"listener.ssl.default", "Accept MQTT clients over TLS, for example on `0.0.0.0:8883`."},
		{"listener.ssl.certfile", "Name the certificate of the TLS listeners."},
		{"listener.ssl.keyfile", "Name the private key of that certificate."},
		{"listener.ws.default", "Accept MQTT over WebSocket, as browsers need."},
		{"listener.http.default", "Serve the web console, metrics and health checks."},
		{"listener.max_connections", "Accept more clients on each listener."},
		{"listener.vmq.clustering", "Let other machines reach the cluster port, which is otherwise on 127.0.0.1:44053."},
		{"distributed_cookie", "Give all nodes the same secret. A cluster on several machines needs it."},
		{"cluster.seeds", "List all nodes, so that they form the cluster without `cluster join`."},
		{"cluster.role", "Make this node a `witness`."},
		{"allow_anonymous", "Accept clients without a password."},
		{"vmq_passwd.password_file", "Keep users in a file instead of in the cluster."},
		{"vmq_acl.acl_file", "Keep topic permissions in a file instead of in the cluster."},
		{"max_inflight_messages", "Send more messages to an MQTT 3 client before it has acknowledged the first."},
		{"max_message_size", "Refuse large messages."},
		{"max_offline_messages", "Limit the queue of an offline client. With `auto`, the disk is the limit."},
		{"max_session_expiry", "Delete the sessions of clients that do not return."},
		{"shared_subscription_policy", "Choose which member of a shared subscription gets a message."},
		{"memory_budget", "Leave memory to other programs on the machine."},
		{"log.console", "Write the log to standard output instead of a file."},
	} {
		s, _ := lookup(row.key)
		anchor := strings.ReplaceAll(strings.ToLower(s.area), " ", "-")
		if s.isListenerOption() {
			anchor = "options-of-listeners"
		}
		fmt.Fprintf(b, "| [`%s`](#%s) | %s | %s |\n", row.key, anchor, s.defaultCell(), row.purpose)
	}
}

// isListenerOption reports whether a setting is one that listenerOptions repeats for types
// of listeners.
func (s *Setting) isListenerOption() bool {
	return s.words[0] == "listener" && s.Type != TypeAddress
}

func writeSettings(b *strings.Builder, rows []*Setting) {
	b.WriteString("| setting | default | values | takes effect | description |\n|---|---|---|---|---|\n")
	for _, s := range rows {
		fmt.Fprintf(b, "| `%s` | %s | %s | %s | %s |\n", s.Key, s.defaultCell(), cell(s.Accepts()), s.changeCell(), s.meaning())
	}
}

func (s *Setting) defaultCell() string {
	switch {
	case s.Inherits != "":
		return "same as `" + s.Inherits + "`"
	case s.Default != "":
		return "`" + cell(s.Default) + "`"
	}
	return ""
}

// changeCell describes when a change takes effect.
func (s *Setting) changeCell() string {
	switch {
	case s.Connect:
		return "new connections"
	case s.Runtime:
		return "immediately"
	}
	return "after restart"
}

func (s *Setting) meaning() string {
	text := cell(strings.ReplaceAll(s.Doc, "<", `\<`))
	if len(s.Aliases) > 0 {
		text += " Alias: `" + strings.Join(s.Aliases, "`, `") + "`."
	}
	if s.Needs != "" {
		text += " This setting applies only while `" + s.Needs + "` is on."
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
	b.WriteString("| setting | status | reason |\n|---|---|---|\n")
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

You can set a listener option for one listener, for all listeners of one type, or for all listeners. If an option is set in several of
these ways, the most specific setting applies. The first table uses a letter for each way in which an option can be set:

- n: for one listener, as listener.TYPE.NAME.OPTION
- t: for all listeners of a type, as listener.TYPE.OPTION
- a: for all listeners, as listener.OPTION

`

const missingHead = `
## Settings of VerneMQ that do nothing

The broker recognizes the following VerneMQ settings but does not use them. If one of them can prevent the broker from starting, the table says so.

`

//go:embed testdata/reference_head.txt
var markdownHead string
