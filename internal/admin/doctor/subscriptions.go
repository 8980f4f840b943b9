package doctor

import (
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
)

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
