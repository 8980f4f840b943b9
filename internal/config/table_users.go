package config

// userSettings are the settings of the users and ACL rules that the cluster stores.
func userSettings() []Setting {
	return []Setting{
		{
			Key: "plugins.vmq_users", Type: TypeFlag, Default: on,
			Doc: "Authenticate and authorize clients with the users and ACL rules that the cluster stores (`mqadmin user`, `mqadmin acl`). " +
				"The plugin has no effect while the cluster has no users and no rules.",
		},
		{
			Key: "vmq_users.allow_stale", Type: TypeFlag, Default: off, Runtime: true,
			Doc: "Let the users that the cluster stores log in on a node that has no quorum or has not caught up with the " +
				"cluster. Such a node may accept a deleted user " +
				"or a former password. During a netsplit, logins also need allow_register_during_netsplit.",
		},
		{
			Key: "vmq_users.max_users", Type: TypeInt, Min: 0, Max: atLeast, Default: "1000000", Runtime: true,
			Doc: "The maximum number of users that the cluster stores. Every node keeps all of them in memory.",
		},
		{
			Key: "vmq_users.max_rules", Type: TypeInt, Min: 0, Max: atLeast, Default: "5000000", Runtime: true,
			Doc: "The maximum number of ACL rules that the cluster stores. Every node keeps all of them in memory.",
		},
		{
			Key: "admin.max_upload_size", Type: TypeBytes, Default: "64MB",
			Doc: "The maximum size of the files that one admin API call may upload, for example with `mqadmin user import`; 0 means no limit.",
		},
	}
}
