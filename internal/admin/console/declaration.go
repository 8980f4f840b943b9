package console

import (
	"cmp"
	"net/http"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// formerPrefix begins the name of the hidden field with the value that a setting had when the form was opened.
const formerPrefix = "former_"

// suggestedHistory is the time in the form for a new history.
const suggestedHistory = "7d"

// declarationPage is the form that declares a group, or changes the settings of a declared one.
type declarationPage struct {
	Name, Topic, Mountpoint string
	IsDeclared              bool
	// entered has the values in the form, and former those with which the form was opened.
	entered, former groupspec.Text
	// Mistake says why the form was refused. Warnings are the consequences that the user has to confirm.
	Mistake  string
	Warnings []string
}

// settingInput is one setting in the form. It has Options unless it is a number.
type settingInput struct {
	Key, Usage, Value, Former string
	Options                   []option
}

// IsHistory reports whether the form is that of a history.
func (p *declarationPage) IsHistory() bool { return p.entered.History != "" }

func (p *declarationPage) hasInput(key string) bool {
	if p.IsHistory() {
		return groupspec.AppliesToHistory(key)
	}
	return key != "history"
}

// Inputs returns the settings in the order of the form.
func (p *declarationPage) Inputs() (inputs []settingInput) {
	former := p.former.Fields()
	for i, f := range p.entered.Fields() {
		if !p.hasInput(f.Key) {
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

// findChanges returns only the settings that the user has edited, so that the form does not undo a change that
// was made after it was opened.
func (p *declarationPage) findChanges() *groupspec.Text {
	changes, former := p.entered, p.former.Fields()
	for i, f := range changes.Fields() {
		if *f.Value == *former[i].Value {
			*f.Value = ""
		}
	}
	return &changes
}

// Request describes what the form asks for. A confirmation applies only as long as that stays the same.
func (p *declarationPage) Request() string {
	return pageURL("", "name", p.Name, "topic", p.Topic, "mountpoint", p.Mountpoint, "changes", p.findChanges().String())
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
	p.entered = p.former
	if q.Has("history") && !p.IsDeclared {
		p.entered.History = suggestedHistory
	}
	s.renderDeclaration(r, http.StatusOK, p)
	return nil
}

func (s *Console) renderDeclaration(r *request, code int, p *declarationPage) {
	title := "Declare a group"
	if p.IsDeclared {
		title = "Settings of " + name(p.Name)
	} else if p.IsHistory() {
		title = "Declare a history"
	}
	s.render(r, code, "declaration", title, p)
}

func (r *request) readDeclaration(isDeclared bool) *declarationPage {
	p := &declarationPage{IsDeclared: isDeclared}
	p.Name, p.Topic, p.Mountpoint = r.readGroup()
	former := p.former.Fields()
	for i, f := range p.entered.Fields() {
		*f.Value, *former[i].Value = strings.TrimSpace(r.PostForm.Get(f.Key)), r.PostForm.Get(formerPrefix+f.Key)
		if f.Words == nil && r.PostForm.Has(f.Key) { // an emptied field turns the setting off
			*f.Value = cmp.Or(*f.Value, "0")
		}
	}
	return p
}

func (s *Console) addGroup(r *request) error {
	return s.saveDeclaration(r, r.readDeclaration(false), "group-added")
}

func (s *Console) setGroup(r *request) error {
	p := r.readDeclaration(true)
	if *p.findChanges() == (groupspec.Text{}) {
		return s.confirm(r, p.GroupURL(), "unchanged", nil)
	}
	return s.saveDeclaration(r, p, "group-set")
}

// saveDeclaration applies the form. It shows the form again if it has a mistake, or if a dry run warns of
// a consequence that the user has not confirmed, such as the loss of jobs.
func (s *Console) saveDeclaration(r *request, p *declarationPage, doneKey string) error {
	if r.PostForm.Get("confirmed") != p.Request() {
		preview, err := p.send(r, true)
		if err != nil {
			return s.refuseDeclaration(r, p, err)
		}
		if p.Warnings = preview.GetWarnings(); len(p.Warnings) > 0 {
			s.renderDeclaration(r, http.StatusOK, p)
			return nil
		}
	}
	effect, err := p.send(r, false)
	if err != nil {
		return s.refuseDeclaration(r, p, err)
	}
	return s.confirmOnNodes(r, p.GroupURL(), doneKey, effect, nil)
}

// refuseDeclaration shows an error next to the values that the user has entered.
func (s *Console) refuseDeclaration(r *request, p *declarationPage, err error) error {
	if status.Code(err) == codes.PermissionDenied {
		return err
	}
	p.Mistake = name(sentence(messageOf(err)))
	s.renderDeclaration(r, statusOfError(err), p)
	return nil
}

func (p *declarationPage) send(r *request, isDryRun bool) (*pb.Effect, error) {
	settings, err := p.findChanges().Parse()
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	service := pb.NewGroupServiceClient(r.conn)
	if p.IsDeclared {
		resp, err := service.SetGroup(r.Context(), &pb.SetGroupRequest{Name: p.Name, Topic: p.Topic, Mountpoint: p.Mountpoint, Settings: settings, DryRun: isDryRun})
		return resp.GetEffect(), err
	}
	resp, err := service.AddGroup(r.Context(), &pb.AddGroupRequest{Name: p.Name, Topic: p.Topic, Mountpoint: p.Mountpoint, Settings: settings, DryRun: isDryRun})
	return resp.GetEffect(), err
}

func (s *Console) deleteGroup(r *request) error {
	req := &pb.DeleteGroupRequest{}
	req.Name, req.Topic, req.Mountpoint = r.readGroup()
	resp, err := pb.NewGroupServiceClient(r.conn).DeleteGroup(r.Context(), req)
	if err != nil {
		return err
	}
	return s.confirmOnNodes(r, pageURL("groups"), "group-deleted", resp.GetEffect(), nil)
}
