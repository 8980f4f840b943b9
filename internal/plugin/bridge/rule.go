package bridge

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// Rule says which topics cross a bridge, and under which names.
type Rule struct {
	// Pattern is the part of the filter that both sides have in common.
	Pattern string
	In, Out bool
	// QoS with which messages are sent to the remote broker, and asked for there.
	QoS byte
	// KeepsQoS: the rule names no QoS, so each message crosses with its own. QoS is 2 then.
	KeepsQoS bool
	// Retain hands the retain flag on.
	Retain bool
	// Local and Remote are the levels in front of Pattern on each side; empty for none.
	Local, Remote string
}

// noPrefix stands for an empty prefix, which a line could not show otherwise.
const noPrefix = "$empty"

// ParseRule reads PATTERN [out|in|both] [QOS] [retain] [LOCAL_PREFIX REMOTE_PREFIX]. A *
// stands for #, which would begin a comment in a configuration file.
func ParseRule(line string) (Rule, error) {
	fields := strings.Fields(strings.Replace(line, "*", "#", 1))
	if len(fields) == 0 {
		return Rule{}, errors.New("the rule has no topic")
	}
	r := Rule{Pattern: fields[0], Out: true}
	fields = fields[1:]
	next := func(words ...string) string {
		for _, w := range words {
			if len(fields) > 0 && fields[0] == w {
				fields = fields[1:]
				return w
			}
		}
		return ""
	}
	if d := next("out", "in", "both"); d != "" {
		r.In, r.Out = d != "out", d != "in"
	}
	qos := next("0", "1", "2")
	r.QoS, r.KeepsQoS = cmp.Or(qos, "2")[0]-'0', qos == ""
	r.Retain = next("retain") != ""
	switch len(fields) {
	case 0:
	case 2:
		r.Local, r.Remote = prefix(fields[0]), prefix(fields[1])
	default:
		return Rule{}, fmt.Errorf("%q: expected PATTERN [out|in|both] [0|1|2] [retain] [LOCAL_PREFIX REMOTE_PREFIX], with both prefixes or neither "+
			"(write %s for an empty prefix)", strings.Join(fields, " "), noPrefix)
	}
	return r, r.check()
}

func prefix(s string) string {
	if s == noPrefix {
		return ""
	}
	return s
}

func (r *Rule) check() error {
	shared := topic.IsShared(r.Pattern)
	switch {
	case topic.HasWildcard(r.Local + r.Remote):
		return errors.New("a prefix must not contain a wildcard")
	case shared && r.Local+r.Remote != "":
		return errors.New("topic prefixes are not allowed with a shared subscription")
	}
	for _, filter := range []string{r.localFilter(), r.remoteFilter()} {
		if err := topic.ValidateFilter(filter, 0); err != nil {
			return fmt.Errorf("%s: %w", filter, err)
		}
	}
	return nil
}

func (r *Rule) localFilter() string  { return topic.ExpandQueue(join(r.Local, r.Pattern)) }
func (r *Rule) remoteFilter() string { return join(r.Remote, r.Pattern) }

// toRemote returns the remote name of a local topic, "" if the rule does not send it.
func (r *Rule) toRemote(name string) string {
	if !r.Out {
		return ""
	}
	return translate(r.localFilter(), name, r.Local, r.Remote)
}

// toLocal returns the local name of a remote topic, "" if the rule does not take it.
func (r *Rule) toLocal(name string) string {
	if !r.In {
		return ""
	}
	return translate(r.remoteFilter(), name, r.Remote, r.Local)
}

func translate(filter, name, from, to string) string {
	// A remote broker that does not know $queue treats it as a part of the topic.
	if _, inner, _ := topic.SplitShare(topic.ExpandQueue(filter)); !topic.Match(inner, name) && !topic.Match(filter, name) {
		return ""
	}
	if from != "" {
		name = strings.TrimPrefix(strings.TrimPrefix(name, from), "/")
	}
	return join(to, name)
}

func join(prefix, name string) string {
	switch "" {
	case prefix:
		return name
	case name: // PREFIX/# matches PREFIX, too
		return prefix
	}
	return prefix + "/" + name
}
