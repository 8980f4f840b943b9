package clustertest

import (
	_ "embed" // for pairConfig
	"regexp"
	"slices"
	"strings"
)

//go:embed testdata/seed/node-123.conf
var pairConfig string

var hostSetting = regexp.MustCompile(`^(nodename|listener\.(tcp|vmq|http)\.|log\.|plugins\.vmq_passwd)|= /`)

// PairSettings returns the configuration of a production cluster of two, without its addresses and files.
func PairSettings() []string {
	return slices.DeleteFunc(strings.Split(pairConfig, "\n"), hostSetting.MatchString)
}

var installedSetting = regexp.MustCompile(`^(allow_anonymous|allow_\w+_during_netsplit|distributed_cookie|plugins\.)`)

// PairTuning returns those of the PairSettings that can be added to an Installation, such as its large windows, its queues without a
// limit, and its policy for shared subscriptions. It leaves out those that decide who may connect, and when.
func PairTuning() []string { return slices.DeleteFunc(PairSettings(), installedSetting.MatchString) }
