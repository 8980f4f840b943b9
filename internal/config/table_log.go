package config

import (
	"strings"

	"github.com/mqadmin/mqadmin/internal/observe/logging"
)

func logSettings() []Setting {
	levels := []string{"debug", "info", "notice", "warning", "error", "critical", "alert", "emergency"}
	formats := []string{"text", "json"}
	out := []Setting{
		{
			Key: "log.console", Type: TypeEnum, Words: []string{off, "file", "console", "both"}, Default: "file",
			Doc: "The destination of the main log. With `file`, the log goes to log.console.file. " +
				"With `console`, the log goes to standard output. With `both`, the log goes to the file and to standard output. " +
				"The value `off` disables the log. " +
				"The command `broker console` always writes the log to standard output, regardless of this setting.",
		},
		{Key: "log.console.level", Type: TypeEnum, Words: levels, Default: "info", Runtime: true, Doc: "The minimum severity of messages in the main log."},
		{Key: "log.console.file", Type: TypeFile, Default: "<log>/console.log", Doc: "The file of the main log."},
		{Key: "log.console.console.format", Type: TypeEnum, Words: formats, Default: "text", Doc: "The format of the main log on standard output."},
		{Key: "log.console.file.format", Type: TypeEnum, Words: formats, Default: "text", Doc: "The format of the main log in log.console.file."},
		{Key: "log.error", Type: TypeFlag, Default: on, Doc: "Also write errors to a separate file."},
		{Key: "log.error.file", Type: TypeFile, Default: "<log>/error.log", Doc: "The file of the error log."},
		{Key: "log.error.file.format", Type: TypeEnum, Words: formats, Default: "text", Doc: "The format of the error log."},
		{Key: "log.crash", Type: TypeFlag, Default: on, Doc: "Use a separate log file for internal errors (Go panics). " +
			"Such an error either closes one connection or ends the broker."},
		{Key: "log.crash.file", Type: TypeFile, Default: "<log>/crash.log", Doc: "The file of the crash log."},
		{
			Key: "log.crash.maximum_message_size", Type: TypeBytes, Default: "64KB",
			Doc: "The maximum size of a record in the crash log; longer records are truncated. VerneMQ removed this setting in 2.0.",
		},
		{
			Key: "log.crash.size", Type: TypeBytes, Words: []string{infinity}, Default: "10MB",
			Doc: "Rotate the crash log when it reaches this size; 0 disables rotation by size. " +
				"If log.crash.rotation.size is also set, it overrides this setting. VerneMQ removed this setting in 2.0.",
		},
		{
			Key: "log.crash.rotation", Default: "$D0", Form: "a schedule such as $D0, $W0D23, $M1D5 or $H30, or off", check: checkRotation,
			Doc: "The schedule for rotating the crash log. " +
				"For example, $D0 means every day at 00:00, and $W0D23 means every Sunday at 23:00. " +
				"The schedule $M1D5 means the first day of each month at 05:00, and $H30 means every hour at minute 30. " +
				"The value `off` disables scheduled rotation. VerneMQ removed this setting in 2.0.",
		},
		{Key: "log.audit", Type: TypeFlag, Default: on, Doc: "Record admin API calls and their callers in the audit log. " +
			"Use `mqadmin audit show` to read the audit log."},
		{Key: "log.audit.file", Type: TypeFile, Default: "<log>/audit.log", Doc: "The file of the audit log. Each line is a JSON object."},
		{Key: "log.audit.reads", Type: TypeFlag, Default: off, Doc: "Also record read-only calls in the audit log."},
		{
			Key: "log.clients.connections", Type: TypeFlag, Default: on, Runtime: true,
			Doc: "Log every client connect and disconnect. Clients that the broker refuses or disconnects are always logged.",
		},
		{
			Key: "log.clients.limit", Type: TypeInt, Min: 0, Max: atLeast, Default: "10000", Runtime: true,
			Doc: "The maximum number of log lines about clients per minute; 0 means no limit. " +
				"The limit prevents a flood of clients from filling the disk. " +
				"Two groups of lines are counted separately. " +
				"One group is the lines about connects and disconnects, and the other is all remaining lines about clients. " +
				"The broker logs how many lines it has suppressed.",
		},
		{
			Key: "log.level", Type: TypeEnum, Words: append([]string{"all"}, levels...), Default: "all",
			Doc: "The minimum severity for all logs. Messages below this severity are never logged, even if an individual log is set to a lower level.",
		},
		{
			Key: "log.template", Type: TypeEnum, Words: []string{"simple", "extended"}, Default: "extended", Status: NoEffect,
			Reason: "log lines are key=value or JSON",
			Doc:    "The layout of a line in VerneMQ's text log.",
		},
		{
			Key: "logging.keepalive_as_warning", Type: TypeFlag, Default: on, Runtime: true,
			Doc: "Log keep-alive timeouts at the level warning instead of info.",
		},
		{
			Key: "log.sasl", Type: TypeFlag, Default: off, Status: NoEffect, Reason: "the broker does not produce Erlang's SASL reports",
			Doc: "Write Erlang's progress reports.",
		},
		{
			Key: "log.sasl.file", Type: TypeFile, Default: "<log>/sasl.log", Needs: "log.sasl", Status: NoEffect, Reason: "the broker " +
				"does not produce Erlang's SASL reports",
			Doc: "The file for Erlang's progress reports.",
		},
		{
			Key: "sasl", Type: TypeFlag, Default: off, Status: NoEffect, Reason: "the broker does not produce Erlang's SASL reports",
			Doc: "Erlang's progress reports.",
		},
		{
			Key: "log.error.redirect", Type: TypeFlag, Default: on, Status: NoEffect, Reason: "the broker has no separate Erlang error logger",
			Doc: "Send Erlang's error logger to the log. VerneMQ removed this setting in 2.0.",
		},
		{
			Key: "log.error.messages_per_second", Type: TypeInt, Min: 0, Max: atLeast, Default: "100", Status: NoEffect,
			Reason: "the broker has no separate Erlang error logger",
			Doc:    "The rate limit of Erlang's error logger. VerneMQ removed this setting in 2.0.",
		},
	}
	for _, name := range []string{"console", "error", "crash"} {
		out = append(out, rotationSettings(name, Setting{})...)
	}
	out = append(out, rotationSettings("audit", Setting{})...)
	out = append(out, rotationSettings("sasl", Setting{Needs: "log.sasl", Status: NoEffect, Reason: "the broker does not produce " +
		"Erlang's SASL reports"})...)
	return append(out, syslogSettings()...)
}

// rotationSettings returns the three settings that every log file has.
func rotationSettings(name string, like Setting) []Setting {
	size, keep, pack := like, like, like
	size.Key, size.Type, size.Words, size.Default = "log."+name+".rotation.size", TypeBytes, []string{infinity}, infinity
	if name != "crash" { // that log has the limit log.crash.size
		size.Default = "10MB"
	}
	size.Doc = "Rotate the " + name + " log when it reaches this size."
	keep.Key, keep.Type, keep.Max, keep.Default = "log."+name+".rotation.keep", TypeInt, 100000, "5"
	keep.Words = []string{"current"}
	keep.Doc = "The number of rotated " + name + " logs to keep."
	pack.Key, pack.Type, pack.Default = "log."+name+".rotation.compress_on_rotate", TypeFlag, off
	pack.Doc = "Compress rotated " + name + " logs with gzip."
	return []Setting{size, keep, pack}
}

func syslogSettings() []Setting {
	rows := []Setting{
		{
			Key: "level", Type: TypeEnum, Words: []string{"all", "debug", "info", "notice", "warning", "error", "critical", "alert", "emergency"},
			Default: "all", Runtime: true,
			Doc: "The minimum severity of messages sent to syslog.",
		},
		{Key: "format", Type: TypeEnum, Words: []string{"rfc3164", "rfc5424"}, Default: "rfc3164", Doc: "The format of syslog messages."},
		{
			Key: "facility", Type: TypeEnum,
			Words: strings.Fields("kern kernel user mail daemon auth syslog lpr news uucp cron authpriv ftp ntp logaudit logalert clock local0 local1 " +
				"local2 local3 local4 local5 local6 local7"),
			Default: "daemon",
			Doc:     "The syslog facility.",
		},
		{Key: "app_name", Default: "broker", Form: "a word of at most 48 letters", check: checkAppName, Doc: "The program name in syslog messages."},
		{
			Key: "max_pending", Type: TypeInt, Min: 1, Max: 1_000_000, Default: "1000",
			Doc: "The maximum number of messages that are buffered while syslog does not accept them. " +
				"Further messages are dropped and counted in log_syslog_dropped.",
		},
		{Key: "remote.host", Doc: "The host of a remote syslog server. By default, messages go to the local syslog at /dev/log."},
		{Key: "remote.port", Type: TypeInt, Min: 1, Max: 65535, Default: "514", Doc: "The port of the remote syslog server."},
		{
			Key: "remote.protocol", Type: TypeEnum, Words: []string{"udp", "tcp", "tls"}, Default: "udp",
			Doc: "The protocol for the remote syslog server. The protocol `tls` requires log.syslog.format = rfc5424 and log.syslog.remote.tls.cafile.",
		},
		{Key: "remote.tls.cafile", Type: TypeFile, MustExist: true, Doc: "The CA certificates (PEM) that verify the remote syslog server."},
	}
	for i := range rows {
		rows[i].Key = "log.syslog." + rows[i].Key
		rows[i].Needs = "log.syslog"
	}
	return append(rows, Setting{Key: "log.syslog", Type: TypeFlag, Default: off, Doc: "Also send the log to syslog."})
}

func checkAppName(v any) bool {
	s := v.(string)
	return len(s) > 0 && len(s) <= 48 && !strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r > '~' })
}

func checkRotation(v any) bool {
	_, err := logging.ParseSchedule(v.(string))
	return err == nil
}
