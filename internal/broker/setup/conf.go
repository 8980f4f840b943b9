package setup

import (
	"bytes"
	_ "embed" // for confTemplate
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"
	"text/template"
)

//go:embed broker.conf.tmpl
var confTemplate string

// PairSize is the only size of a cluster in which the netsplit settings are on.
const PairSize = 2

// NetsplitSettings returns the settings that let a node serve clients without a majority.
func NetsplitSettings() []string {
	return []string{
		"allow_register_during_netsplit", "allow_publish_during_netsplit", "allow_subscribe_during_netsplit", "allow_unsubscribe_during_netsplit",
	}
}

// conf has the data of the template.
type conf struct {
	Host             Host
	Seeds            string
	IsPair           bool
	NetsplitSettings []string
	Folder           string
}

// Listen returns the address of a listener for other machines.
func (c conf) Listen(port uint16) netip.AddrPort { return netip.AddrPortFrom(c.Host.listenIP(), port) }

// ListenLocally returns the address of a listener for this machine. Nodes that share a machine each use their own address.
func (c conf) ListenLocally(port uint16) netip.AddrPort {
	if c.Host.IsLoopback() {
		return c.Listen(port)
	}
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), port)
}

// renderConf returns the configuration file of one host of a cluster.
func (d Dir) renderConf(h Host, cluster []Host) ([]byte, error) {
	folder, err := filepath.Abs(d.Folder(h))
	if err != nil {
		return nil, err
	}
	isQuotable := !strings.ContainsAny(folder, "'\r\n") && !strings.Contains(folder, "$(")
	if h.IsLoopback() && !isQuotable {
		return nil, fmt.Errorf("the path %q cannot be written into a configuration file; choose another directory", folder)
	}
	t, err := template.New(ConfFile).Parse(confTemplate)
	if err != nil {
		return nil, err
	}
	var text bytes.Buffer
	err = t.Execute(&text, conf{
		Host: h, Seeds: JoinHosts(cluster, ", "), IsPair: len(cluster) == PairSize, NetsplitSettings: NetsplitSettings(), Folder: folder,
	})
	return text.Bytes(), err
}
