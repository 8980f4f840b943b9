package console

import (
	"slices"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/display"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// tab is a link to a page in the bar above all.
type tab struct {
	Label, URL string
	IsCurrent  bool
}

// tabOf makes a tab that is current on each of the given pages.
func tabOf(label, url, current string, pages ...string) tab {
	return tab{label, url, slices.Contains(pages, current)}
}

// option is a choice in a form.
type option struct {
	Value, Label string
	IsChosen     bool
}

// optionsOf makes choices of values and labels in turn.
func optionsOf(chosen string, texts ...string) []option {
	var out []option
	for i := 0; i+1 < len(texts); i += 2 {
		out = append(out, option{texts[i], texts[i+1], texts[i] == chosen})
	}
	return out
}

// listNodeOptions returns the choices of a node filter. The chosen node is among them even if it has left the cluster.
func listNodeOptions(view *pb.ShowClusterResponse, chosen string) []option {
	choices := []option{{"", "All nodes", chosen == ""}}
	for _, m := range view.GetMembers() {
		choices = append(choices, option{m.GetNode(), m.GetNode(), m.GetNode() == chosen})
	}
	if !slices.ContainsFunc(choices, func(o option) bool { return o.IsChosen }) {
		choices = append(choices, option{chosen, display.Name(chosen), true})
	}
	return choices
}

// describeFailure returns why a node did not respond, without repeating the node's name.
func describeFailure(f *pb.NodeFailure) string {
	return display.Name(strings.TrimPrefix(f.GetMessage(), f.GetNode()+" cannot be reached: "))
}

// innerFilter is a filter without $share and the group.
func innerFilter(filter string) string {
	_, inner, _ := topic.SplitShare(filter)
	return inner
}

func groupOf(filter string) string {
	group, _, _ := topic.SplitShare(filter)
	return group
}

func roleName(r pb.MemberRole) string {
	if r == pb.MemberRole_MEMBER_ROLE_UNSPECIFIED {
		return "–"
	}
	return strings.ReplaceAll(strings.ToLower(strings.TrimPrefix(r.String(), "MEMBER_ROLE_")), "_", "-")
}

// hasTopics reports whether the session of these rows has subscriptions. A session without any has
// a row without a topic.
func hasTopics(p sessionPage) bool { return len(p.Rows) > 0 && p.Rows[0].Topic != nil }

// pagePart gives a template both the page and a value.
type pagePart struct {
	Page  layout
	Value any
}

func onPage(page layout, value any) pagePart { return pagePart{page, value} }

// badge is a state with the class of its colour.
type badge struct{ Text, Class string }
