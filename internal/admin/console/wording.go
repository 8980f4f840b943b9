package console

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"

	"github.com/mqadmin/mqadmin/internal/admin/display"
)

// This file puts the messages of the admin API, which advise commands and name its fields, into the words of the pages.

// commandPhrases has parts of such messages, each followed by its replacement.
var commandPhrases = []string{
	`until "api-key delete"`, "until you revoke it",
	`stay until "dead-letter delete"`, "stay until you delete them",
	`until "dead-letter delete"`, "until you delete it",
	`to replay it, add state=dead_letter`, "you can replay it on its page",
	`until "group delete"`, "until you delete it",
	`until "group move" or "group purge"`, "until you move or purge them",
	`first use "group purge" or "group move"`, "first purge or move the jobs",
	`use "group copy" to give its messages`, "copy its messages",
	`to end a history, use "group delete"`, "to end a history, delete it",
	`"group add" with history=7d declares one`, "the page of the groups declares one",
	`a group from "group add"`, "a declared group",
	`, or use "group set" with new-topic`, "",
	`delete the sink with --keep-jobs`, "delete the sink but keep its group",
	`use "session delete client_id=NAME"`, "delete the sessions on the page of the clients",
	`use "session delete user=NAME"`, "delete the sessions on the page of the clients",
	`add a ban with mountpoint=`, "add a ban in each of those mountpoints",
	`continued an interrupted copy, which had added`, "an interrupted copy had already added",
	`to add those again, use --restart`, `to add those again, tick "Begin again"`,
	`repeat the copy with --restart and without from-node`, `repeat the copy from all nodes with "Begin again"`,
	`repeat the copy with from-node=`, "repeat the copy with only the part of ",
	`or raise --rate-max`, "or choose a higher limit",
	`either name a user or set all_clients to true`, `either name a user or have "all clients" ticked`,
	`with outcome=`, "with the outcome ",
	`repeat the command`, "repeat the action",
	`the time limit of the command`, "the time limit",
}

var commandWords = strings.NewReplacer(commandPhrases...)

// reword replaces the advice for the command line in a message, and writes its large counts as the pages do.
func reword(text string) string { return separateDigits(commandWords.Replace(text)) }

// largeCount matches a number of things with more than three digits, and a quoted text, which stays.
var largeCount = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|(^|[ (])([1-9][0-9]{3,17})` +
	`( (?:[a-z]+ )?(?:job|message|letter|session|client|connection|member|worker|attempt|subscription)s\b)`)

func separateDigits(text string) string {
	return largeCount.ReplaceAllStringFunc(text, func(match string) string {
		parts := largeCount.FindStringSubmatch(match)
		n, err := strconv.ParseInt(parts[2], 10, 64)
		if err != nil {
			return match
		}
		return parts[1] + display.Count(n) + parts[3]
	})
}

// labelField replaces the name of a field at the beginning of a message with its label.
func labelField(text, field string) string {
	for _, name := range []string{field, strings.ReplaceAll(field, "_", "-")} {
		if rest, isAboutField := strings.CutPrefix(text, name+" "); isAboutField && name != "" {
			return cmp.Or(sinkLabels[field], words(field)) + " " + rest
		}
	}
	return text
}

// lossMeanings has what each reason of a loss means.
var lossMeanings = map[string]string{
	"queue_full":          "the client's queue was full",
	"expired":             "the message expired before it was sent",
	"offline":             "the client was offline, and such messages are not queued",
	"session_ended":       "the session ended with the message in its queue",
	"purged":              "an operator deleted the message",
	"too_large":           "the message was larger than the client or the broker accepts",
	"not_authorized":      "the client may no longer read the topic",
	"no_member":           "no member of the group could take the job",
	"publish_denied":      "the publisher may not write to the topic",
	"publish_failed":      "the cluster or the disk was not ready for the message",
	"node_unreachable":    "the message had QoS 0, and the subscriber's node was unreachable",
	"spool_full":          "the spool for an unreachable node was full",
	"not_retained":        "the message was delivered, but could not be retained",
	"bridge_dropped":      "a bridge dropped the message",
	"dead_letter":         "a group gave up the job",
	"unconfirmed_dropped": "the dead letter of an unconfirmed job was deleted to make room",
	"publish_refused":     "a queue, a group or the node had no room for the message",
	"dead_letter_dropped": "a dead letter expired, or was deleted to make room",
	"handler_failed":      "the handler of an embedding program failed",
}

// lossCount matches a reason with its number in a finding, such as "publish_denied 3", and a quoted text, which stays.
var lossCount = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\b([a-z_]+) ([0-9]+(?:,[0-9]{3})*)`)

// explainLosses replaces the reasons in a finding about losses with their meanings.
func explainLosses(text string) string {
	return lossCount.ReplaceAllStringFunc(text, func(match string) string {
		parts := lossCount.FindStringSubmatch(match)
		if meaning := lossMeanings[parts[1]]; meaning != "" {
			return parts[2] + " because " + meaning
		}
		return match
	})
}
