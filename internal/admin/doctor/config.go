package doctor

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

func (e *examination) checkConfig(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 2*stepTimeout)
	defer cancel()
	diff, err := pb.NewConfigServiceClient(e.conn).DiffConfig(ctx, &pb.DiffConfigRequest{})
	if err != nil {
		e.addFailure(finding.ConfigUnchecked, "config", "The configuration could not be compared", err)
		return
	}
	var keys []string
	for _, v := range diff.GetBetweenNodes() {
		keys = append(keys, v.GetKey())
	}
	if keys != nil {
		e.addConfigProblem(finding.ConfigDiffers, "Settings differ between nodes: "+strings.Join(slices.Compact(keys), ", "),
			"Give each of them the same value on all nodes. To see the values, run:", "mqadmin config diff")
	}
	for _, node := range e.running {
		e.checkFile(node, diff.GetAgainstFile())
	}
	for _, f := range diff.GetFailures() {
		if slices.Contains(e.running, f.GetNode()) {
			e.addConfigProblem(finding.ConfigUnchecked, "The configuration file of "+f.GetNode()+" could not be checked",
				"Correct the file if it has a mistake, or the node will not start again. The error was: "+f.GetMessage(), "")
		}
	}
}

// checkFile reports the changes in a node's configuration file that are not in effect. A change at run time is intended.
func (e *examination) checkFile(node string, differences []*pb.FileDifference) {
	var keys []string
	needsRestart, needsRotation := false, false
	for _, d := range differences {
		if d.GetNode() == node && !strings.HasPrefix(d.GetNeeds(), "reset") {
			keys = append(keys, d.GetKey())
			needsRestart = needsRestart || d.GetNeeds() == "restart"
			needsRotation = needsRotation || d.GetNeeds() == "cookie rotate"
		}
	}
	var help, command string
	switch {
	case keys == nil:
		return
	case needsRotation: // first, because a restart with another cookie would split the cluster
		help, command = "Put the same cookie into the files of all nodes, then run:", "mqadmin cookie rotate"
	case !needsRestart:
		help, command = "To apply them, run:", "mqadmin config reload --node "+human.ShellQuote(node)
	case e.result.GetNodes() == 1:
		help = "Restart the broker to apply them."
	default:
		help, command = "Restart the broker on that node when this command passes:", "mqadmin node safe-to-stop --wait --node "+human.ShellQuote(node)
	}
	e.addConfigProblem(finding.ConfigNotApplied, node+" has not applied changes in its configuration file: "+strings.Join(keys, ", "), help, command)
}

func (e *examination) addConfigProblem(kind finding.Kind, text, help, command string) {
	e.add(&pb.Problem{
		Kind: string(kind), Manual: remedy.Settings, Check: "config", Text: text, Help: strings.TrimSpace(help + " " + command), Command: command,
	})
}

// maxRuleProblems keeps a generated ACL file with one repeated mistake from hiding the other problems.
const maxRuleProblems = 5

// checkRules reports the ACL rules that probably do not have the intended effect. A warning that several nodes have is one problem.
func (e *examination) checkRules(ctx context.Context) {
	var mu sync.Mutex // guards nodesByWarning
	nodesByWarning := map[string][]string{}
	onEachNode(ctx, e.dataNodes, func(ctx context.Context, node string) {
		// The other checks report a node that does not answer.
		status, _ := pb.NewNodeServiceClient(e.conn).GetNodeStatus(ctx, &pb.GetNodeStatusRequest{RuleWarnings: true})
		e.addRefusedSubscriptions(node, status.GetRefusedSubscriptions())
		mu.Lock()
		defer mu.Unlock()
		for _, text := range status.GetRuleWarnings() {
			nodesByWarning[text] = append(nodesByWarning[text], node)
		}
	})
	warnings := slices.Sorted(maps.Keys(nodesByWarning))
	for _, text := range warnings[:min(len(warnings), maxRuleProblems)] {
		subject := "A permission"
		if nodes := nodesByWarning[text]; len(nodes) < len(e.dataNodes) {
			subject += " on " + strings.Join(slices.Sorted(slices.Values(nodes)), ", ")
		}
		e.addRuleProblem(subject + " may not work as intended: " + text)
	}
	if further := len(warnings) - maxRuleProblems; further > 0 {
		e.addRuleProblem(fmt.Sprintf("Further warnings about permissions appear when the others are resolved: %d", further))
	}
}

func (e *examination) addRuleProblem(text string) {
	const command = "mqadmin acl show"
	e.add(&pb.Problem{
		Kind: string(finding.RuleDoubtful), Manual: remedy.Rules, Check: "rules", Text: text, Command: command,
		Help: "Correct the line of the ACL file, or delete the stored rule and add the intended one. To list the stored rules, run: " + command,
	})
}

// addRefusedSubscriptions reports the subscriptions that the rules of a node refuse.
func (e *examination) addRefusedSubscriptions(node string, list []*pb.RefusedSubscription) {
	for _, s := range list {
		p := &pb.Problem{
			Kind: string(finding.FilterRefused), Manual: remedy.WideFilters, Check: "rules", Text: "On " + node + ", the ACL rules refuse " + s.GetText(),
			Command: "mqadmin acl show",
		}
		p.Help = "The client gets no messages through such a filter. Add a rule that allows it, or remove the subscription. " +
			"To list the stored rules, run: " + p.GetCommand()
		if s.GetWide() {
			p.Kind, p.Command = string(finding.FilterWide), remedy.AllowWideFilters
			p.Help = "The client gets no messages through such a filter. Narrow the filter, or have the broker deliver the permitted " +
				"topics, as mosquitto does. Connected clients then have to reconnect and subscribe again. For that, run: " + p.GetCommand()
		}
		e.add(p)
	}
}

// checkPrograms reports the stored subscriptions that the programs which embed a node do not make any more, and the messages
// at which their handlers have panicked. Neither expire.
func (e *examination) checkPrograms(ctx context.Context, view *pb.ShowClusterResponse) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	stream, err := pb.NewSessionServiceClient(e.conn).ShowSessions(ctx, &pb.ShowSessionsRequest{
		Fields: []string{"node", "client_id", "topic", "queue_size"}, Limit: shownQueues,
		Filters: []*pb.Filter{
			{Field: "client_id", Operator: pb.Filter_OPERATOR_MATCH, Value: "^" + regexp.QuoteMeta(message.InlinePrefix)},
			{Field: "is_offline", Operator: pb.Filter_OPERATOR_EQUAL, Value: "true"},
		},
	})
	_ = fanout.ReceiveAll(stream, err, func(resp *pb.ShowSessionsResponse) { // the other checks report a node that does not answer
		for _, row := range resp.GetRows() {
			switch isForFailed := readProgramSession(row) == message.InlineFailed; {
			case isForFailed && row.GetQueueSize() > 0:
				e.add(describeFailedMessages(row))
			case !isForFailed && !isProgramAway(view, row.GetClientId()):
				e.add(describeUnusedSubscription(row))
			}
		}
	})
}

// isProgramAway reports whether the node that a subscription is named after is a member that cannot serve it at the moment.
func isProgramAway(view *pb.ShowClusterResponse, clientID string) bool {
	return slices.ContainsFunc(view.GetMembers(), func(m *pb.Member) bool {
		return strings.HasPrefix(clientID, message.InlinePrefix+m.GetNode()+"/") && (!m.GetRunning() || m.GetCordoned())
	})
}

func describeUnusedSubscription(row *pb.SessionRow) *pb.Problem {
	command := "mqadmin session delete " + human.ShellQuote("client-id="+row.GetClientId())
	return &pb.Problem{
		Kind: string(finding.SubscriptionUnused), Manual: remedy.Subscriptions, Check: "programs", Command: command,
		Text: fmt.Sprintf("%s keeps messages for a subscription to %.200q that its program does not make any more; queued: %d",
			row.GetNode(), readProgramFilter(row), row.GetQueueSize()),
		Help: "Have the program call Subscribe or Unsubscribe with that filter and its former id. To delete its session with all messages, run: " + command,
	}
}

func describeFailedMessages(row *pb.SessionRow) *pb.Problem {
	command := "mqadmin queue show " + human.ShellQuote("client-id="+row.GetClientId())
	return &pb.Problem{
		Kind: string(finding.HandlerFailed), Manual: remedy.Subscriptions, Check: "programs", Command: command,
		Text: fmt.Sprintf("%s keeps messages at which a handler of its program has panicked; queued: %d", row.GetNode(), row.GetQueueSize()),
		Help: "The log has the stack. When you have dealt with the messages, delete their session, which counts them as losses. To read them, run: " + command,
	}
}

// readProgramSession returns the part of the client id that follows the name of the node.
func readProgramSession(row *pb.SessionRow) string {
	_, name, _ := strings.Cut(strings.TrimPrefix(row.GetClientId(), message.InlinePrefix), "/")
	return name
}

// readProgramFilter also knows the sessions that only keep messages, which have the filter in their client id.
func readProgramFilter(row *pb.SessionRow) string {
	if rest, isKept := strings.CutPrefix(readProgramSession(row), message.InlineKept); isKept {
		_, filter, _ := strings.Cut(rest, "/")
		return filter
	}
	return row.GetTopic()
}
