package config

// scriptSettings are about the Lua scripts of vmq_diversity.
func scriptSettings() []Setting {
	auto := []string{"auto"}
	workers := "there is no worker pool; each call computes its own hash"
	rows := []Setting{
		{
			Key: "vmq_diversity.script_dir", Type: TypeDir, Default: "<share>/lua",
			Doc: "The directory from which all *.lua files are loaded at startup, in alphabetical order, and in which require looks for modules. " +
				"A file such as auth/redis.lua in this directory replaces the built-in login for that database. The directory does not have to exist.",
		},
		{
			Key: "vmq_diversity.$script.file", Type: TypeFile,
			Doc: "An additional Lua script to load at startup. These scripts are loaded after those in script_dir, sorted by the name in their key.",
		},
		{
			Key: "vmq_diversity.nr_lua_states", Type: TypeInt, Min: 1, Max: 1024, Default: "1", Runtime: true,
			Doc: "The number of Lua states per script, which is the number of calls that it can handle concurrently. " +
				"A script can override this with num_states. Each state has its own memory.",
		},
		{
			Key: "vmq_diversity.keep_state", Type: TypeFlag, Default: off, Runtime: true,
			Doc: "Keep the variables of a script between calls. Otherwise each call starts with the values that they had after loading. " +
				"A script can override this with keep_state. A change applies only to scripts that are loaded afterwards.",
		},
		{
			Key: "vmq_diversity.call_timeout", Type: TypeDuration, Min: 1, Max: 86_400_000, Default: "10s", Runtime: true,
			Doc: "The time limit for a call to a script, including the wait for a free Lua state. " +
				"A call that exceeds it is aborted, and the operation is refused. The same limit applies to loading a script.",
		},
		{
			Key: "vmq_diversity.max_waiting_calls", Type: TypeInt, Min: 0, Max: atLeast, Default: "10000", Runtime: true,
			Doc: "The maximum number of calls that are waiting for one script. Further requests are refused immediately and counted in script_calls_refused.",
		},
		{
			Key: "vmq_diversity.max_state_memory", Type: TypeBytes, Default: "256MB", Runtime: true,
			Doc: "The approximate memory limit for one Lua state. A call that exceeds it is aborted. " +
				"The same limit applies to each table of the kv module. An HTTP response may use a quarter of the limit.",
		},
		{Key: "vmq_diversity.clique_lead_line", Status: NoEffect, Reason: "mqadmin has a help page for each command", Doc: "Line in the usage of vmq-admin."},
		{
			Key: "vmq_bcrypt.default_log_rounds", Type: TypeInt, Min: 4, Max: 31, Default: "12", Runtime: true,
			Doc: "The bcrypt cost for hashes that scripts create with bcrypt.gen_salt. Each increment doubles the computing time.",
		},
		{
			Key: "vmq_bcrypt.pool_size", Type: TypeInt, Min: 1, Max: 1024, Words: auto, Default: "1", Status: NoEffect, Reason: workers,
			Doc: "Workers for bcrypt.",
		},
		{
			Key: "vmq_bcrypt.nif_pool_size", Type: TypeInt, Min: 1, Max: 1024, Words: auto, Default: "4", Status: NoEffect, Reason: workers,
			Doc: "Native workers for bcrypt.",
		},
		{
			Key: "vmq_bcrypt.nif_pool_max_overflow", Type: TypeInt, Min: 0, Max: 1024, Default: "10", Status: NoEffect, Reason: workers,
			Doc: "Further native workers for bcrypt.",
		},
		{
			Key: "vmq_bcrypt.mechanism", Type: TypeEnum, Words: []string{"nif", "port"}, Default: "port", Status: NoEffect, Reason: workers,
			Doc: "How bcrypt is called.",
		},
	}
	for i := range rows {
		rows[i].Needs = "plugins.vmq_diversity"
	}
	return rows
}
