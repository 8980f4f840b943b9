package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/manifest"
	"github.com/mqadmin/mqadmin/internal/admin/sinkspec"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// formatGroupOfSink includes the keys whose absence would stand for the default of a sink, which is not that of a group.
func formatGroupOfSink(s *pb.GroupSettings) *groupspec.Text {
	return groupspec.Format(s, "retry_delay", "policy")
}

// exportSinks also returns the fields that have secrets.
func exportSinks(v selection, omitSecrets bool) (out []manifest.Sink, secrets []string) {
	for _, d := range v.Declarations() {
		if !d.IsSink() || !v.has(state.GroupEntry(d.Key)) {
			continue
		}
		e := manifest.Sink{Group: exportGroup(d, formatGroupOfSink), Target: *sinkspec.Format(sinkspec.Reveal(d.Sink))}
		shown := sinkspec.Format(sinkspec.Describe(d.Sink)).Fields()
		for i, f := range e.Target.Fields() {
			if *f.Value == *shown[i].Value {
				continue
			}
			secrets = append(secrets, fmt.Sprintf("%s of the sink %.200q", f.Key, d.Name))
			if omitSecrets {
				*f.Value = manifest.Kept
			}
		}
		out = append(out, e)
	}
	return out, secrets
}

func (a *applier) planSinks(ctx context.Context) error {
	if a.manifest.Sinks == nil {
		return nil
	}
	a.report.Sinks = &pb.ChangeCount{}
	names := listed{}
	for _, e := range a.manifest.Sinks {
		if err := names.add(e.Mountpoint+"\x00"+e.Name, e.Line); err != nil {
			return err
		}
		former := a.findFormer(keyOf(e.Group))
		d, err := a.parseSink(e, former)
		if err != nil {
			return invalidFile(manifestFile, e.Line, err.Error())
		}
		if err := a.checkHistory(ctx, &d, e.Line); err != nil {
			return err
		}
		d.Paused = former.Paused
		if former.Key == d.Key && !former.IsSink() {
			a.report.Warnings = append(a.report.Warnings, fmt.Sprintf("a sink takes over the declared group %.200q, whose workers then get no more jobs", d.Key))
		}
		act := chooseAction(former.IsSink(), *former == d)
		if a.count(a.report.GetSinks(), act) {
			a.putDeclaration(&d)
		}
		entry := listedEntry{state.GroupEntry(d.Key), "sink", d.Name, e.Line, a.report.GetSinks()}
		if err := a.claim(entry, act, describeUpdate(act, describeSink(former), describeSink(&d))+describeSecrets(former, &d)); err != nil {
			return err
		}
	}
	return a.pruneSinks(ctx, names)
}

// pruneSinks plans the sinks that the manifest does not list. names has those that it lists, by mountpoint and name.
func (a *applier) pruneSinks(ctx context.Context, names listed) error {
	for _, d := range a.listUnlisted() {
		if !d.IsSink() {
			continue
		}
		switch line := names[d.Mountpoint+"\x00"+d.Name]; {
		case line > 0 && !a.owns(state.GroupEntry(d.Key)):
			return invalidFile(manifestFile, line, fmt.Sprintf("this sink exists with the topic %.200q, and does not belong to the owner of this file; "+
				"choose another name, or first apply the file with that topic", d.Filter))
		case line > 0 && !a.prune:
			return invalidFile(manifestFile, line, fmt.Sprintf("this sink exists with the topic %.200q, which cannot be changed before "+
				`"mqadmin cluster finalize" or while a group has the new topic; choose another name, or add --prune to replace the sink`, d.Filter))
		}
		a.pruneDeclaration(ctx, d)
	}
	return nil
}

// listsGroup reports whether the manifest has a group, in either of the two sections.
func (a *applier) listsGroup(k groupinfo.Key) bool {
	if a.listedGroups == nil {
		a.listedGroups = map[groupinfo.Key]bool{}
		for _, e := range a.manifest.Groups {
			a.listedGroups[keyOf(e)] = true
		}
		for _, e := range a.manifest.Sinks {
			a.listedGroups[keyOf(e.Group)] = true
		}
	}
	return a.listedGroups[k]
}

// parseSink returns the declaration of an entry. former is the zero value for a new group.
func (a *applier) parseSink(e manifest.Sink, former *groupinfo.Declaration) (d groupinfo.Declaration, err error) {
	if slices.ContainsFunc(a.manifest.Groups, func(g manifest.Group) bool { return keyOf(g) == keyOf(e.Group) }) {
		return d, errors.New("this sink is also in the section groups; a sink includes its group, so remove that entry")
	}
	stored := sinkspec.Format(sinkspec.Reveal(former.Sink)).Fields()
	for i, f := range e.Target.Fields() {
		if *f.Value != manifest.Kept || !f.IsSecret {
			continue
		}
		if *f.Value = *stored[i].Value; *f.Value == "" {
			return d, fmt.Errorf("the cluster has no %s of this sink that it could keep; write {env: VARIABLE}, {file: PATH} or the value itself", f.Key)
		}
	}
	e.Target.URL = strings.TrimSpace(e.Target.URL) // a block scalar ends with a line break
	target, targetErr := e.Target.Parse()
	group, groupErr := e.Settings.Parse()
	if err := cmp.Or(targetErr, groupErr); err != nil {
		return d, err
	}
	defaults := sinkspec.NewDeclaration(keyOf(e.Group))
	if former.IsSink() { // the policy decides the order and the rate, so it changes only if the file names it
		defaults.Policy = former.Policy
	}
	if d, err = sinkspec.Apply(defaults, target, group); err != nil || d.Sink == former.Sink && d.Key == former.Key {
		return d, err
	}
	if former.Key != d.Key {
		err = d.ValidateNew(a.service.Settings.Config().Int("topic_max_depth"))
	}
	return d, cmp.Or(err, a.service.CheckSink(&d))
}

func describeSink(d *groupinfo.Declaration) string {
	return "topic " + d.Filter + ", " + sinkspec.Format(sinkspec.Describe(d.Sink)).String() + ", " + describeGroup(d)
}

// describeSecrets reports a change that describeSink hides.
func describeSecrets(former, d *groupinfo.Declaration) string {
	if former.IsSink() && former.Sink != d.Sink && describeSink(former) == describeSink(d) {
		return " (a secret changes)"
	}
	return ""
}
