package config

// userSettings are the settings of the users and ACL rules that the cluster stores.
func userSettings() []Setting {
	return []Setting{
		{
			Key: "plugins.vmq_users", Type: TypeFlag, Default: on,
			Doc: "Authenticate and authorize clients with the users and ACL rules that the cluster stores (`mqadmin user`, `mqadmin acl`). " +
				"The plugin has no effect while there are none.",
		},
		{
			Key: "vmq_users.allow_stale", Type: TypeFlag, Default: off, Runtime: true,
			Doc: "Let the users of the cluster log in on a node that has no majority or has not caught up. Such a node may accept a deleted user " +
				"or a former password. During a netsplit, logins also need allow_register_during_netsplit.",
		},
		{
			Key: "vmq_users.max_users", Type: TypeInt, Min: 0, Max: atLeast, Default: "1000000", Runtime: true,
			Doc: "The largest number of users that the cluster stores. Every node keeps all of them in memory.",
		},
		{
			Key: "vmq_users.max_rules", Type: TypeInt, Min: 0, Max: atLeast, Default: "5000000", Runtime: true,
			Doc: "The largest number of ACL rules that the cluster stores. Every node keeps all of them in memory.",
		},
		{
			Key: "admin.max_upload_size", Type: TypeBytes, Default: "64MB",
			Doc: "The largest size of the files that one call of the admin API may send, such as `mqadmin user import`; 0 is no limit.",
		},
	}
}
