package doctor

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
)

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
