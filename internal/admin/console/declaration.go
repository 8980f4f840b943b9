package console

import (
	"cmp"
	"net/http"

	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/display"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/cluster/groupsetting"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// suggestedHistory is the time in the form for a new history.
const suggestedHistory = "7d"

// declarationPage is the form that declares a group, or changes the settings of a declared one.
type declarationPage struct {
	Name, Topic, Mountpoint string
	IsDeclared              bool
	scope                   groupsetting.Scope
	// suggested has the values in the form, and former those that need not be sent.
	suggested, former groupspec.Text
}

// settingInput is one setting in the form. It has Options unless it is a number.
type settingInput struct {
	Key, Usage, Value, Former string
	Options                   []option
}

// IsHistory reports whether the form is that of a history.
func (p *declarationPage) IsHistory() bool { return p.scope == groupsetting.Histories }

// Inputs returns the settings in the order of the form.
func (p *declarationPage) Inputs() (inputs []settingInput) {
	former := p.former.Fields()
	for i, f := range p.suggested.Fields() {
		if !f.Scope.Has(p.scope) {
			continue
		}
		input := settingInput{Key: f.Key, Usage: sentence(f.Usage), Value: *f.Value, Former: *former[i].Value}
		for _, word := range f.Words {
			input.Options = append(input.Options, option{word, word, word == *f.Value})
		}
		inputs = append(inputs, input)
	}
	return inputs
}

// GroupURL returns the address of the group's page.
func (p *declarationPage) GroupURL() string {
	return pageURL("group", "name", p.Name, "topic", p.Topic, "mountpoint", p.Mountpoint)
}

// declaration shows the form for the group in the address, or for a new group.
func (s *Console) declaration(r *request) error {
	q, p := r.URL.Query(), &declarationPage{}
	defaults := groupinfo.NewDeclaration(groupinfo.Key{})
	groupspec.FillDefaults(&defaults, nil, nil)
	settings := groupspec.ToProto(&defaults)
	if q.Has("name") {
		resp, err := pb.NewGroupServiceClient(r.conn).InspectGroup(r.Context(),
			&pb.InspectGroupRequest{Name: q.Get("name"), Topic: q.Get("topic"), Mountpoint: q.Get("mountpoint")})
		if err != nil {
			return err
		}
		g := resp.GetGroup()
		p.Name, p.Topic, p.Mountpoint, p.IsDeclared = g.GetName(), g.GetTopic(), g.GetMountpoint(), g.GetDeclared()
		if p.IsDeclared {
			settings = g.GetSettings()
		}
	}
	p.former = *groupspec.FormatAll(settings)
	p.suggested, p.scope = p.former, groupspec.FindScope(settings)
	if q.Has("history") && !p.IsDeclared {
		p.scope = groupsetting.Histories
		p.suggested.Set("history", suggestedHistory)
	}
	title := "Declare a group"
	if p.IsDeclared {
		title = "Settings of " + display.Name(p.Name)
	} else if p.IsHistory() {
		title = "Declare a history"
	}
	s.render(r, http.StatusOK, "declaration", title, p)
	return nil
}

// readGroupChanges returns only the settings that the user has edited, so that the form does not undo a change that
// was made after it was opened.
func (r *request) readGroupChanges() (*pb.GroupSettings, error) {
	var changes groupspec.Text
	for _, f := range changes.Fields() {
		value := r.formText(f.Key)
		if f.Words == nil && r.PostForm.Has(f.Key) { // an emptied field turns the setting off
			value = cmp.Or(value, "0")
		}
		if value != r.formText(formerPrefix+f.Key) {
			*f.Value = value
		}
	}
	return changes.Parse()
}

func addGroup(r *request) (any, error) {
	settings, err := r.readGroupChanges()
	if err != nil {
		return nil, err
	}
	req := &pb.AddGroupRequest{Settings: settings}
	req.Name, req.Topic, req.Mountpoint = r.readGroup()
	r.next = groupURL(req)
	resp, err := pb.NewGroupServiceClient(r.conn).AddGroup(r.Context(), req)
	if err == nil && !resp.GetEffect().GetChanged() { // the API has compared only the edited settings
		return nil, refuseField("name", "and topic filter are those of a group that is already declared; change its settings on its page")
	}
	return resp, err
}

func setGroup(r *request) (any, error) {
	settings, err := r.readGroupChanges()
	if err != nil {
		return nil, err
	}
	req := &pb.SetGroupRequest{Settings: settings}
	req.Name, req.Topic, req.Mountpoint = r.readGroup()
	if r.next = groupURL(req); proto.Size(settings) == 0 {
		return unchanged(), nil
	}
	return pb.NewGroupServiceClient(r.conn).SetGroup(r.Context(), req)
}

func deleteGroup(r *request) (any, error) {
	req := &pb.DeleteGroupRequest{}
	req.Name, req.Topic, req.Mountpoint = r.readGroup()
	r.next = pageURL("groups")
	return pb.NewGroupServiceClient(r.conn).DeleteGroup(r.Context(), req)
}
