package config

import (
	"math"
)

// area groups settings for the documentation.
type area struct {
	title    string
	settings []Setting
}

// areas returns all settings. A new setting is one entry in one of these lists.
func areas() []area {
	return []area{
		{"Node and directories", nodeSettings()},
		{"Sessions and messages", sessionSettings()},
		{"Cluster", clusterSettings()},
		{"Storage", storeSettings()},
		{"Listeners", listenerSettings()},
		{"Authentication and authorization", authSettings()},
		{"Users of the cluster", userSettings()},
		{"Administration and HTTP", adminSettings()},
		{"Single sign-on", oidcSettings()},
		{"Metrics", metricSettings()},
		{"Logging", logSettings()},
		{"Plugins", pluginSettings()},
		{"Tokens", jwtSettings()},
		{"Webhooks", webhookSettings()},
		{"Bridges", bridgeSettings()},
		{"Lua scripts and databases", diversitySettings()},
		{"Erlang runtime", erlangSettings()},
	}
}

// atLeast is the Max of an integer setting that has only a lower limit.
const atLeast = math.MaxInt64
