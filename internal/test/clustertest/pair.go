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
