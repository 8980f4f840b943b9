package console

import (
	"html/template"
	"regexp"
	"slices"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/display"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/config"
)

// stepPages has the label and the page for each kind of step: the page that does the same as the command, or else a section of the manual.
var stepPages = map[remedy.Kind]struct{ label, page string }{
	remedy.RunDoctor:        {"Open the overview", ""},
	remedy.ShowCluster:      {"Show the nodes", "nodes"},
	remedy.JoinCluster:      {"How to join a node", "manual/clustering#joining"},
	remedy.RemoveNode:       {"How to remove a node", "manual/troubleshooting#remove-a-dead-node"},
	remedy.ForceLeave:       {"How to force a recovery", "manual/troubleshooting#when-a-majority-is-lost-for-good"},
	remedy.ReplaceNode:      {"How to replace a disk", "manual/troubleshooting#replace-a-lost-disk"},
	remedy.RotateCookie:     {"How to rotate the cookie", "manual/clustering#the-cookie"},
	remedy.ShowNode:         {"How to see what uses the memory", "manual/sizing#the-memory-budget"},
	remedy.UncordonNode:     {"Uncordon the node", "nodes#maintenance"},
	remedy.ReleaseHeld:      {"Show the held work", "nodes#held"},
	remedy.ShowListeners:    {"Show the listeners", "nodes#listeners"},
	remedy.ShowCertificates: {"Show the certificates", "nodes#certificates"},
	remedy.ReloadConfig:     {"How to reload the configuration", "manual/scripting#apply-a-changed-configuration-file"},
	remedy.ChangeSettings:   {"Change", "setting"},
	remedy.SaveBackup:       {"How to save a partial backup", "manual/troubleshooting#when-only-the-witness-is-left"},

	remedy.ShowQueue:     {"Show the queue", "client#messages"},
	remedy.DeleteSession: {"Delete the session", "client#actions"},
	remedy.ShowLosses:    {"Show the losses", "losses"},
	remedy.ShowEvents:    {"Show the events", "events"},
	remedy.ShowBridges:   {"Show the bridges", "bridges"},
	remedy.StartBridge:   {"Start the bridge", "bridges"},

	remedy.ShowGroups:        {"Show the groups", "groups"},
	remedy.AddGroup:          {"Declare the group", "declaration"},
	remedy.SetGroup:          {"Change the settings", "declaration"},
	remedy.PauseGroup:        {"Pause the group", "group#actions"},
	remedy.ResumeGroup:       {"Resume the group", "group#actions"},
	remedy.MoveJobs:          {"Move the jobs", "group#actions"},
	remedy.PurgeGroup:        {"Purge the jobs", "group#actions"},
	remedy.ReleaseJobs:       {"Release the jobs", "group#members"},
	remedy.ShowDeadLetters:   {"Show the dead letters", "group#jobs"},
	remedy.ReplayDeadLetters: {"Replay dead letters", "group#jobs"},
	remedy.DeleteDeadLetters: {"Delete dead letters", "group#jobs"},
	remedy.AddSink:           {"Add a sink", "sink"},
	remedy.SetSink:           {"Change the sink", "sink#sink"},
	remedy.TestSink:          {"Test the sink", "sink#test"},
}

// stepParameters has the parameters of the pages for the arguments of steps. A page needs no other argument.
var stepParameters = map[string]string{
	"name": "name", "group": "name", "topic": "topic", "mountpoint": "mountpoint", "outcome": "outcome",
	"client-id": "id", "by": "by", "since": "since", "type": "q",
}

// The kinds of steps whose pages are of no use without the role admin, or without the role operator.
var (
	adminSteps    = []remedy.Kind{remedy.UncordonNode, remedy.ChangeSettings, remedy.StartBridge, remedy.AddSink, remedy.SetSink, remedy.TestSink}
	operatorSteps = []remedy.Kind{
		remedy.DeleteSession, remedy.AddGroup, remedy.SetGroup, remedy.PauseGroup, remedy.ResumeGroup, remedy.MoveJobs, remedy.PurgeGroup,
		remedy.ReleaseJobs, remedy.ReplayDeadLetters, remedy.DeleteDeadLetters,
	}
)

// linkStepsFor is linkSteps without the steps that the user of a page may not take.
func linkStepsFor(page layout, steps []*pb.Step) []tab {
	return linkSteps(slices.DeleteFunc(slices.Clone(steps), func(s *pb.Step) bool {
		kind := remedy.Kind(s.GetKind())
		return !page.CanAdmin && slices.Contains(adminSteps, kind) || !page.CanAct && slices.Contains(operatorSteps, kind)
	}))
}

// linkSteps returns the links for the steps of some advice. It leaves out kinds that only a newer node knows.
func linkSteps(steps []*pb.Step) (links []tab) {
	for _, s := range steps {
		kind := remedy.Kind(s.GetKind())
		target, isKnown := stepPages[kind]
		var parameters []string
		if target.page == "group#jobs" {
			parameters = []string{"state", string(deadState)}
		}
		for _, a := range s.GetArguments() {
			if _, isSetting := config.Lookup(a.GetName()); kind == remedy.ChangeSettings && isSetting {
				links = append(links, tab{Label: target.label + " " + a.GetName(), URL: pageURL(target.page, "key", a.GetName())})
			} else if name := stepParameters[a.GetName()]; name != "" && kind != remedy.AddSink { // with a name, its page looks for the sink
				parameters = append(parameters, name, a.GetValue())
			}
		}
		page, section, hasSection := strings.Cut(target.page, "#")
		link := tab{Label: target.label, URL: pageURL(page, parameters...)}
		if hasSection {
			link.URL += "#" + section
		}
		if isKnown && kind != remedy.ChangeSettings && !slices.Contains(links, link) {
			links = append(links, link)
		}
	}
	return links
}

// settingOrQuote also matches quoted text, so that a topic that looks like the key of a setting is not linked.
var settingOrQuote = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|[a-z]+(?:[._][a-z]+)+`)

// linkSettings returns a text as HTML, in which the keys of settings link to their pages.
func linkSettings(text string) template.HTML {
	var page strings.Builder
	text, end := display.EscapeHidden(text, ""), 0
	for _, span := range settingOrQuote.FindAllStringIndex(text, -1) {
		key := text[span[0]:span[1]]
		if _, isSetting := config.Lookup(key); isSetting {
			page.WriteString(template.HTMLEscapeString(text[end:span[0]]))
			page.WriteString(`<a href="` + pageURL("setting", "key", key) + `">` + template.HTMLEscapeString(key) + `</a>`)
			end = span[1]
		}
	}
	return template.HTML(page.String() + template.HTMLEscapeString(text[end:]))
}
