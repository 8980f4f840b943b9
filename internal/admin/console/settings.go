package console

import (
	"maps"
	"net/http"
	"slices"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/display"
)

// setting is one setting on all nodes that responded.
type setting struct {
	Key    string
	Values []*settingValue
	// Differs: the nodes do not all have the same value.
	Differs bool
}

// settingValue is a value with the nodes that have it from the same kind of source.
type settingValue struct {
	*pb.Setting
	Nodes []string
}

// Source says where the value comes from.
func (v settingValue) Source() string {
	return map[pb.SettingOrigin]string{
		pb.SettingOrigin_SETTING_ORIGIN_DEFAULT:     "default",
		pb.SettingOrigin_SETTING_ORIGIN_FILE:        "configuration file",
		pb.SettingOrigin_SETTING_ORIGIN_ENVIRONMENT: "environment",
		pb.SettingOrigin_SETTING_ORIGIN_FLAG:        "command line",
		pb.SettingOrigin_SETTING_ORIGIN_SET:         "set at run time, until a restart",
		pb.SettingOrigin_SETTING_ORIGIN_SET_ALL:     "set at run time for all nodes",
	}[v.GetOrigin()]
}

// IsOverridden reports whether a node has a value that was set at run time.
func (s setting) IsOverridden() bool {
	return slices.ContainsFunc(s.Values, func(v *settingValue) bool {
		return v.GetOrigin() == pb.SettingOrigin_SETTING_ORIGIN_SET || v.GetOrigin() == pb.SettingOrigin_SETTING_ORIGIN_SET_ALL
	})
}

func (s setting) isDefault() bool {
	return !slices.ContainsFunc(s.Values, func(v *settingValue) bool { return v.GetOrigin() != pb.SettingOrigin_SETTING_ORIGIN_DEFAULT })
}

// groupSettings returns the settings of several nodes by key, and the nodes that did not return any.
func groupSettings(nodes []*pb.NodeSettings) (settings []setting, failures []*pb.NodeFailure) {
	byKey := map[string][]*settingValue{}
	for _, n := range nodes {
		if n.GetError() != "" {
			failures = append(failures, &pb.NodeFailure{Node: n.GetNode(), Message: n.GetError()})
		}
		for _, s := range n.GetSettings() {
			values := byKey[s.GetKey()]
			i := slices.IndexFunc(values, func(v *settingValue) bool { return v.GetValue() == s.GetValue() && v.GetOrigin() == s.GetOrigin() })
			if i < 0 {
				i, values = len(values), append(values, &settingValue{Setting: s})
			}
			values[i].Nodes = append(values[i].Nodes, n.GetNode())
			byKey[s.GetKey()] = values
		}
	}
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		s, same := setting{Key: key, Values: byKey[key]}, 0
		for _, v := range s.Values {
			if v.GetValue() == s.Values[0].GetValue() {
				same += len(v.Nodes)
			}
		}
		s.Differs = same < len(nodes)-len(failures)
		settings = append(settings, s)
	}
	return settings, failures
}

// settingList has the settings that match a search.
type settingList struct {
	// Show is all, different, or empty for the settings that are not at their default.
	Search, Show string
	Settings     []setting
	Failures     []*pb.NodeFailure
}

// Tabs are links to the other selections.
func (p settingList) Tabs() (links []tab) {
	for _, t := range [][2]string{{"", "Changed from the default"}, {"different", "Different between nodes"}, {"all", "All settings"}} {
		links = append(links, tab{t[1], pageURL("settings", "show", t[0], "q", p.Search), t[0] == p.Show})
	}
	return links
}

// settings lists the settings of all nodes.
func (s *Console) settings(r *request) error {
	resp, err := pb.NewSettingServiceClient(r.conn).ShowSettings(r.Context(), &pb.ShowSettingsRequest{All: true})
	if err != nil {
		return err
	}
	p := settingList{Search: r.queryText("q"), Show: r.URL.Query().Get("show")}
	p.Settings, p.Failures = groupSettings(resp.GetNodes())
	p.Settings = slices.DeleteFunc(p.Settings, func(s setting) bool {
		return !strings.Contains(strings.ToLower(s.Key), strings.ToLower(p.Search)) || p.Show == "" && s.isDefault() || p.Show == "different" && !s.Differs
	})
	s.render(r, http.StatusOK, "settings", "Settings", p)
	return nil
}

// settingPage describes one setting.
type settingPage struct {
	setting
	Nodes       []*pb.NodeSettings
	Failures    []*pb.NodeFailure
	Description string
}

// IsUnconfirmed reports whether a value that was set for all nodes may not be in effect on all of them.
func (p settingPage) IsUnconfirmed() bool {
	isForAll := slices.ContainsFunc(p.Values, func(v *settingValue) bool { return v.GetOrigin() == pb.SettingOrigin_SETTING_ORIGIN_SET_ALL })
	return isForAll && (p.Differs || len(p.Failures) > 0)
}

// setting shows one setting on each node, with its documentation.
func (s *Console) setting(r *request) error {
	key, client := r.URL.Query().Get("key"), pb.NewSettingServiceClient(r.conn)
	described, err := client.DescribeSettings(r.Context(), &pb.DescribeSettingsRequest{Keys: []string{key}})
	if err != nil {
		return err
	}
	resp, err := client.ShowSettings(r.Context(), &pb.ShowSettingsRequest{Keys: []string{key}, All: true})
	if err != nil {
		return err
	}
	p := settingPage{setting: setting{Key: key}, Nodes: resp.GetNodes()}
	var found []setting
	if found, p.Failures = groupSettings(resp.GetNodes()); len(found) > 0 {
		p.setting = found[0]
	}
	for _, d := range described.GetSettings() {
		p.Description = d.GetText()
	}
	s.render(r, http.StatusOK, "setting", display.Name(key), p)
	return nil
}

// changeSetting sets a value on one node, or on all nodes if the form names none.
func changeSetting(r *request) (any, error) {
	change, node := &pb.SettingChange{Key: r.formText("key"), Value: r.formText("value")}, r.formText("node")
	return pb.NewSettingServiceClient(r.conn).SetSettings(r.Context(), &pb.SetSettingsRequest{Changes: []*pb.SettingChange{change}, Node: node, All: node == ""})
}

// resetSetting removes the run-time values of one setting from all nodes.
func resetSetting(r *request) (any, error) {
	if r.formText("key") == "" { // the API would reset every setting
		return nil, refuseField("key", "of the setting is missing")
	}
	return pb.NewSettingServiceClient(r.conn).ResetSettings(r.Context(), &pb.ResetSettingsRequest{Key: r.formText("key"), All: true})
}
