package config

// scriptSettings are about the Lua scripts of vmq_diversity.
func scriptSettings() []Setting {
	auto := []string{"auto"}
	workers := "the broker computes each bcrypt hash in the call that needs it, without a worker pool"
	rows := []Setting{
		{
			Key: "vmq_diversity.script_dir", Type: TypeDir, Default: "<share>/lua",
			Doc: "The directory of the Lua scripts. " +
				"At startup, the broker loads all *.lua files in this directory in alphabetical order. " +
				"Lua's `require` function also looks for modules in this directory. " +
				"To replace the built-in authentication script of a database, put a file such as auth/redis.lua in this directory. " +
				"The directory does not have to exist.",
		},
		{
			Key: "vmq_diversity.$script.file", Type: TypeFile,
			Doc: "An additional Lua script to load at startup. Additional scripts are loaded after the scripts in script_dir. " +
				"They are loaded in alphabetical order of NAME in the key vmq_diversity.NAME.file.",
		},
		{
			Key: "vmq_diversity.nr_lua_states", Type: TypeInt, Min: 1, Max: 1024, Default: "1", Runtime: true,
			Doc: "The number of Lua interpreters (states) per script, which determines how many calls the script can handle " +
				"concurrently. A script can override this setting with num_states. Each Lua interpreter has its own memory.",
		},
		{
			Key: "vmq_diversity.keep_state", Type: TypeFlag, Default: off, Runtime: true,
			Doc: "Keep the variables of a script between calls. " +
				"If this setting is off, every call starts with the values that the variables had just after the script was loaded. " +
				"A script can override this setting with keep_state. " +
				"If you change this setting, only scripts that are loaded afterwards use the new value.",
		},
		{
			Key: "vmq_diversity.call_timeout", Type: TypeDuration, Min: 1, Max: 86_400_000, Default: "10s", Runtime: true,
			Doc: "The time limit for a call to a script, including the wait for a free Lua interpreter. " +
				"If a call takes too long, the broker aborts the call and refuses the client's request. " +
				"The same limit applies to loading a script.",
		},
		{
			Key: "vmq_diversity.max_waiting_calls", Type: TypeInt, Min: 0, Max: atLeast, Default: "10000", Runtime: true,
			Doc: "The maximum number of calls that are waiting for one script. Further requests are refused immediately and counted in script_calls_refused.",
		},
		{
			Key: "vmq_diversity.max_state_memory", Type: TypeBytes, Default: "256MB", Runtime: true,
			Doc: "The approximate memory limit for one Lua interpreter. A call that exceeds the limit is aborted. " +
				"The same memory limit applies to each table of the kv module. " +
				"An HTTP response that a script receives may use up to a quarter of the memory limit.",
		},
		{Key: "vmq_diversity.clique_lead_line", Status: NoEffect, Reason: "mqadmin has a help page for each command", Doc: "A line in " +
			"the help text of vmq-admin."},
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
			Doc: "The number of native bcrypt workers in VerneMQ.",
		},
		{
			Key: "vmq_bcrypt.nif_pool_max_overflow", Type: TypeInt, Min: 0, Max: 1024, Default: "10", Status: NoEffect, Reason: workers,
			Doc: "The number of additional native bcrypt workers in VerneMQ.",
		},
		{
			Key: "vmq_bcrypt.mechanism", Type: TypeEnum, Words: []string{"nif", "port"}, Default: "port", Status: NoEffect, Reason: workers,
			Doc: "How VerneMQ calls the bcrypt library.",
		},
	}
	for i := range rows {
		rows[i].Needs = "plugins.vmq_diversity"
	}
	return rows
}
