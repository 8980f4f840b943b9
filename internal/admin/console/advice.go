package console

import (
	"html/template"
	"regexp"
	"strings"

	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/config"
)

// The console and mqadmin share their advice, and much of it comes from other nodes, which word it for the command line. This file
// replaces each phrase that names a command with a link: to the page that does the same, or else to the steps in the manual.

// rewording is the console's version of a phrase. Its links have the form [label](target). A target is a page of the console. It may
// begin with GROUP, SINK or DECLARATION, which stand for the pages of the group that the advice is about.
type rewording struct{ phrase, replacement string }

// rewordings must cover all advice; TestAdviceQuotesNoCommand reads the sources to check that.
var rewordings = []rewording{
	// The problem has a link of its own.
	{" To list the clients, run:", ""},
	{" To see the reason for each refusal, run:", ""},
	{"To see which clients were affected, run:", ""},

	// Nodes.
	{"To see the error, run:", "The log of that node has the error."},
	{"To see what uses the memory:", "The manual explains how to find out [what uses the memory](manual/sizing#the-memory-budget)."},
	{"or accept messages that are on one disk only:", "or accept messages that are on one disk only: on that node, set " +
		"[message_store.without_copy](setting?key=message_store.without_copy) to continue."},
	{"To end the cordon:", "[Uncordon the node](nodes#maintenance) to end that."},
	{"To let it serve clients on its own:", "It can also [serve clients on its own](manual/operate#stop-new-connections-to-a-node)."},
	{"To find it, run on that node: mqadmin listener show", "The [list of listeners](nodes#listeners) shows which one it is."},
	{`Run "mqadmin doctor" to see why`, "The [overview](./) says why"},
	{`"mqadmin node release-held" treats`, "[releasing the held work](manual/fault-details#work-that-waits-for-another-node) treats"},
	{`"mqadmin node release-held" continues`, "[releasing the held work](manual/two-nodes#when-a-node-is-silent) continues"},
	{`or "mqadmin node release-held" also`, "or [releasing the held work](manual/fault-details#work-that-waits-for-another-node) also"},

	// The cluster.
	{"Start the nodes that are down. To list them, run:", "Start the [nodes that are down](nodes)."},
	{"To see why their links are down, run:", "The other problems on this page say why their links are down."},
	{"Run this on that node:", "See [how to bring it back](manual/recovery#if-a-lost-node-comes-back)."},
	{"To keep this one, run this on that node:", "To keep this one, [join that node to it](manual/recovery#if-both-sides-were-recovered)."},
	{"remove it from the cluster:", "[remove it from the cluster](manual/recovery#remove-a-dead-node)."},
	{"force a recovery without them:", "[force a recovery](manual/recovery#when-a-majority-is-lost-for-good) without them."},
	{"bring the node back with:", "[replace the disk](manual/recovery#replace-a-lost-disk)."},
	{"run this on a node whose file you have changed since its start:", "[rotate the cookie](manual/clustering#the-cookie) on a node whose file has changed."},
	{"To turn the settings on, run:", "For that, turn on the [netsplit settings](settings?show=all&q=during_netsplit) for all nodes."},
	{"To turn them off, run:", "Turn off the [netsplit settings](settings?show=all&q=during_netsplit) for all nodes."},

	// Witnesses.
	{"and join the witness again later:", "and [join the witness again later](manual/witness#when-the-witness-is-down)."},
	{"or remove a witness:", "or [remove a witness](manual/recovery#remove-a-dead-node)."},
	{"or remove the witness:", "or [remove the witness](manual/recovery#remove-a-dead-node)."},
	{"less than these limits, run:", "less, lower [max_session_memory](setting?key=max_session_memory) and " +
		"[max_retained_memory](setting?key=max_retained_memory)."},
	{"Join the witness to the data nodes with mqadmin cluster join.", "[Join the witness](manual/witness) to the data nodes."},
	{`with "mqadmin backup witness.backup --partial"`, "in a [partial backup](manual/witness#when-only-the-witness-is-left) named witness.backup"},
	{`run "mqadmin restore" with your`, "restore your"},

	// Groups.
	{`List them with "mqadmin dead-letter show".`, "See the [list of dead letters](GROUP#dead-letters)."},
	{`that "mqadmin dead-letter show" lists and replay the dead letters`, "that the [dead letters](GROUP#dead-letters) show, and replay them"},
	{`Delete them with "mqadmin dead-letter delete"`, "[Delete them](GROUP#dead-letters)"},
	{`Give the jobs to another group with "mqadmin group move"`, "[Move the jobs](GROUP#actions) to another group"},
	{`delete them with "mqadmin group purge"`, "[purge them](GROUP#actions)"},
	{`take its jobs back with "group release"`, "[release its jobs](GROUP#members)"},
	{`take them back with "group release"`, "[release them](GROUP#members)"},
	{`until "mqadmin group resume"`, "until you [resume it](GROUP#actions)"},
	{`until "group delete"`, "until you delete it in the [list of groups](groups)"},
	{`a group from "group add"`, "a [declared group](declaration)"},
	{`with "mqadmin group show"`, "in the [list of groups](groups)"},
	{`run "mqadmin group set" with window=N, where N is`, "[set the window](DECLARATION) to N, which is"},
	{`run "mqadmin group add" with window=N, where N is`, "[declare the group](DECLARATION) with a window of N, which is"},
	{"With unconfirmed=dead,", "If you [set unconfirmed to dead](DECLARATION),"},
	{`add it again with "mqadmin sink add" or "mqadmin group add"`, "[add the sink](sink) or [declare the group](DECLARATION) again"},
	{`Raise max-messages or max-bytes with "mqadmin group set"`, "[Raise its limit](DECLARATION)"},
	{`set it with "mqadmin group set" and history=`, "[shorten the history](DECLARATION)"},

	// Sinks.
	{`correct the sink with "mqadmin sink set"`, "[test and correct the sink](SINK)"},
	{`raise parallel or batch with "mqadmin sink set"`, "[raise parallel or batch](SINK)"},
	{"Check the target and the messages.", "[Test the target](SINK), and check the messages."},
	{`"mqadmin doctor" says`, "The [overview](./) says"},
}

var (
	linkMarkup = regexp.MustCompile(`\[([^\]]+)\]\(([^)]+)\)`)
	// settingOrQuote also matches quoted text, so that a topic that looks like the key of a setting is not linked.
	settingOrQuote = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|[a-z]+(?:[._][a-z]+)+`)
)

// advise returns advice as the console shows it. group is nil unless the advice is about one.
func advise(help string, group groupspec.Named) template.HTML {
	var page strings.Builder
	for help = escapeHidden(help, ""); help != ""; {
		at, found := findFirstRewording(help)
		writeLinked(&page, help[:at], settingOrQuote, func(match []string) (string, string) {
			if _, isSetting := config.Lookup(match[0]); isSetting {
				return match[0], pageURL("setting", "key", match[0])
			}
			return match[0], ""
		})
		writeLinked(&page, found.replacement, linkMarkup, func(match []string) (string, string) { return match[1], resolveTarget(match[2], group) })
		help = help[at+len(found.phrase):]
	}
	return template.HTML(page.String()) // writeLinked has escaped it
}

// findFirstRewording returns the end of the text and the zero rewording if none applies.
func findFirstRewording(text string) (at int, first rewording) {
	at = len(text)
	for _, r := range rewordings {
		if i := strings.Index(text, r.phrase); i >= 0 && i < at {
			at, first = i, r
		}
	}
	return at, first
}

// writeLinked writes a text as HTML. Each match of pattern becomes the label that link returns, which links to the address if there is one.
func writeLinked(page *strings.Builder, text string, pattern *regexp.Regexp, link func(match []string) (label, address string)) {
	escape, end := template.HTMLEscapeString, 0
	for _, span := range pattern.FindAllStringIndex(text, -1) {
		page.WriteString(escape(text[end:span[0]]))
		if label, address := link(pattern.FindStringSubmatch(text[span[0]:span[1]])); address != "" {
			page.WriteString(`<a href="` + escape(address) + `">` + escape(label) + `</a>`)
		} else {
			page.WriteString(escape(label))
		}
		end = span[1]
	}
	page.WriteString(escape(text[end:]))
}

func resolveTarget(target string, group groupspec.Named) string {
	page, section, hasSection := strings.Cut(target, "#")
	switch {
	case page != "GROUP" && page != "SINK" && page != "DECLARATION":
		return Path + strings.TrimPrefix(target, "./")
	case group == nil:
		return pageURL("groups")
	case hasSection:
		section = "#" + section
	}
	return pageURL(strings.ToLower(page), listGroupParameters(group)...) + section
}
