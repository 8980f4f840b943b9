package config

// scriptSettings are about the Lua scripts of vmq_diversity.
func scriptSettings() []Setting {
	auto := []string{"auto"}
	workers := "hashes are computed by the calls that need them"
	rows := []Setting{
		{Key: "vmq_diversity.script_dir", Type: TypeDir, Default: "<share>/lua", Doc: "Directory whose files *.lua are loaded at start, by name, and where require looks for others. A file such as auth/redis.lua in it replaces the built-in login for that database. It need not exist."},
		{Key: "vmq_diversity.$script.file", Type: TypeFile, Doc: "A Lua script that is loaded at start, after those of script_dir, in the order of the names."},
		{Key: "vmq_diversity.nr_lua_states", Type: TypeInt, Min: 1, Max: 1024, Default: "1", Runtime: true, Doc: "How many calls a script serves at once, if it does not say num_states. Each takes memory of its own."},
		{Key: "vmq_diversity.keep_state", Type: TypeFlag, Default: off, Runtime: true, Doc: "Leave what a call changed to the next one, if a script does not say keep_state. Otherwise each call finds the variables as they were after loading. A change counts for scripts that are loaded from then on."},
		{Key: "vmq_diversity.call_timeout", Type: TypeDuration, Min: 1, Max: 86_400_000, Default: "10s", Runtime: true, Doc: "How long a call of a script may take, the wait for its turn included; then it ends, and the operation is refused. Loading a script may take as long."},
		{Key: "vmq_diversity.max_waiting_calls", Type: TypeInt, Min: 0, Max: atLeast, Default: "10000", Runtime: true, Doc: "How many calls may wait for their turn at one script; beyond, clients are refused at once, and counted in script_calls_refused."},
		{Key: "vmq_diversity.max_state_memory", Type: TypeBytes, Default: "256MB", Runtime: true, Doc: "How much memory the values of one state of a script may take, roughly; a call that wants more is ended. It also limits each table of the module kv, and a quarter of it limits an HTTP response."},
		{Key: "vmq_diversity.clique_lead_line", Status: NoEffect, Reason: "mqadmin has a help page for each command", Doc: "Line in the usage of vmq-admin."},
		{Key: "vmq_bcrypt.default_log_rounds", Type: TypeInt, Min: 4, Max: 31, Default: "12", Runtime: true, Doc: "Cost of the hashes that scripts make with bcrypt.gen_salt: each more doubles the time."},
		{Key: "vmq_bcrypt.pool_size", Type: TypeInt, Min: 1, Max: 1024, Words: auto, Default: "1", Status: NoEffect, Reason: workers, Doc: "Workers for bcrypt."},
		{Key: "vmq_bcrypt.nif_pool_size", Type: TypeInt, Min: 1, Max: 1024, Words: auto, Default: "4", Status: NoEffect, Reason: workers, Doc: "Native workers for bcrypt."},
		{Key: "vmq_bcrypt.nif_pool_max_overflow", Type: TypeInt, Min: 0, Max: 1024, Default: "10", Status: NoEffect, Reason: workers, Doc: "Further native workers for bcrypt."},
		{Key: "vmq_bcrypt.mechanism", Type: TypeEnum, Words: []string{"nif", "port"}, Default: "port", Status: NoEffect, Reason: workers, Doc: "How bcrypt is called."},
	}
	for i := range rows {
		rows[i].Needs = "plugins.vmq_diversity"
	}
	return rows
}
