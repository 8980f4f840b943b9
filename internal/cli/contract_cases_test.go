package cli

// contractCases has a case for every command that changes something, and for each reading command whose first example does not
// suit the test. They run in this order against the nodes n1 and n2, and each may rely on the changes of those before it.
// Commands are sent to n1, and clients connect to n2.
//
// A line can contain these variables: {n1} to {n5} are the names of nodes, {socket3} to {socket5} the sockets of the nodes that are
// not in the cluster at first, {cluster} is n1's discovery address, {port} a free port, {web} a web service, {dir} the directory
// with the files of contractFiles, and {new} a path that does not exist yet.
// See contractCluster.prepare for the steps of "before".
func contractCases() []contractCase {
	const (
		clients       = "session show --client_id --is_online"
		subscriptions = "subscriptions list"
		listener      = "address=127.0.0.1 port={port}"
		listeners     = "listener show --jq [.listeners[]|[.port,.status]]"
		webhook       = "hook=auth_on_publish_m5 endpoint=http://127.0.0.1:1/hook"
		bridges       = `bridge show --jq [.bridges[].state=="stopped"]`
		groups        = "group show --jq [.groups[]|[.settings.paused,.waiting,.dead_letters]]"
		members       = "cluster show --jq [.members[]|[.node,.running,.cordoned]]"
	)
	return []contractCase{
		{line: "cluster rebalance", before: []string{"connect r1 r2 r3 r4"}, shows: "session show --client_id --node"},
		{line: "session disconnect batch count=1 -f r1,r2,r3,r4", kind: repeats, before: []string{"connect b1"}, shows: clients},
		{line: "session disconnect client-id=c1", before: []string{"connect c1 c2 c3 c4"}, shows: clients},
		{line: "session disconnect clients client-ids=c1,c2", shows: clients},
		{line: "clients kick c3", shows: clients},
		{line: "session delete client_id=c3", shows: clients},
		{line: "subscriptions add c1 plant/# 1", shows: subscriptions},
		{line: "subscriptions del c1 a", before: []string{"subscriptions add c1 a 0"}, shows: subscriptions},
		{line: "session unsubscribe client-id=c1 topic=b", before: []string{"subscriptions add c1 b 0"}, shows: subscriptions},
		{
			line: "session reauthorize username=ann client-id=c4", shows: subscriptions,
			before: []string{"subscriptions add c4 c 0", "plugin disable --name=vmq_acl --node={n2}"},
		},
		{line: "session hand-over client-id=c1 user=bob", shows: "session hand-over client-id=c1 user=bob --dry-run"},
		{line: "pub topic=plant/oven message=21 --retain", kind: repeats, shows: "retain show"},

		{line: "session show"},
		{line: "session inspect client-id=c1"},
		{line: "clients list"},
		{line: "clients show c4"},
		{line: "sessions list"},
		{line: "sessions show c1"},
		{line: "subscriptions list"},
		{line: "subscriptions show c1"},
		{line: "routes list"},
		{line: "routes show plant/oven"},
		{line: "topics list"},
		{line: "topics show plant/oven"},
		{line: "queue show client-id=c1"},
		{line: "retain show"},
		{line: "sub topic=plant/# --count 1", kind: streams},
		{line: "trace client client-id=c4 --for 30s", kind: streams, stop: "trace stop_all"},
		{line: "trace topic topic=plant/# --for 30s", kind: streams, stop: "trace stop_all"},
		{line: "trace stop_all", before: []string{"trace c4"}},

		{line: "queue delete client-id=c1 position={position}", before: []string{"pub topic=plant/oven message=22", "locate c1"}, shows: "queue show client-id=c1"},
		{line: "queue purge client-id=c1", shows: "queue show client-id=c1"},
		{line: "retain delete --topic=plant/oven", shows: "retain show"},
		{line: "retain delete-expired", before: []string{"expire old/news"}},
		{line: "migrate vernemq={vernemq} api={vernemq-api} --credentials={dir}/credentials", shows: "retain show"},
		{line: "backup {new}"},
		{line: "backup verify {dir}/saved", before: []string{"backup {dir}/saved"}},
		{line: "cluster finalize --socket={socket5}", shows: "cluster show --jq .finalize_pending --socket={socket5}"},
		{line: "restore {dir}/saved --socket={socket5}", shows: "retain show --socket={socket5}"},
		{line: "losses show", scope: wholeCluster},
		{line: "unmatched show", scope: wholeCluster, before: []string{"pub topic=Plant/oven message=22"}},
		{line: "top --once --interval=100ms"},

		{line: "group add name=billing topic=jobs", shows: "export"},
		{line: "group set name=billing window=5", shows: "export"},
		{line: "group pause name=billing", shows: groups},
		{line: "group resume name=billing", shows: groups},
		{line: "group show", scope: wholeCluster},
		{line: "group inspect name=billing", scope: wholeCluster},
		{line: "group release name=billing client-id=holder", before: []string{"hold holder"}, shows: groups},
		{line: "dead-letter delete group=billing", before: []string{"session disconnect client-id=holder --cleanup", "reject jobs"}, shows: groups},
		{line: "dead-letter show group=billing", scope: wholeCluster, before: []string{"reject jobs"}},
		{line: "dead-letter replay group=billing", shows: groups},
		{line: "job show group=billing", scope: wholeCluster},
		{line: "job cancel group=billing job-key=order-1", before: []string{"pub topic=jobs message=1 job-key=order-1"}, shows: groups},
		{line: "job retry group=billing state=dead_letter", before: []string{"group purge name=billing", "reject jobs"}, shows: groups},
		{line: "group move name=billing to=invoices", before: []string{"group add name=invoices topic=jobs"}, shows: groups},
		{line: "group read name=history", scope: wholeCluster, before: []string{"group add name=history topic=jobs history=1h", "pub topic=jobs message=1 --qos 1"}},
		{line: "group copy name=history to=invoices", kind: repeats, shows: groups},
		{line: "group purge name=invoices", shows: groups},
		{line: "group wait name=billing --empty", before: []string{"group delete name=invoices", "group delete name=history", "group purge name=billing"}},
		{line: "group delete name=billing", shows: "export"},
		{line: "delayed show", scope: wholeCluster, before: []string{"set delayed_publish=on", "pub topic=$delayed/3600/lamps message=off"}},
		{line: "delayed delete topic=lamps", shows: "delayed show --jq [.messages[].id]"},

		{line: "sink add name=orders topic=orders type=http url={web}", shows: "export"},
		{line: "sink set name=orders parallel=2", shows: "export"},
		{line: "sink test name=orders", scope: wholeCluster},
		{line: "sink pause name=orders", shows: groups},
		{line: "sink show", scope: wholeCluster},
		{line: "sink inspect name=orders", scope: wholeCluster},
		{line: "sink resume name=orders", shows: groups},
		{line: "sink delete name=orders", shows: "export"},

		{line: "ban add user=guest", shows: "ban show"},
		{line: "ban show"},
		{line: "ban delete user=guest", shows: "ban show"},
		{line: "console", kind: repeats},
		{line: "api-key create scope=metrics", kind: repeats, shows: "api-key show"},
		{line: "api-key add key=0123456789abcdefghijklmnopqrstuv", shows: "api-key show"},
		{line: "api-key show"},
		{line: "api-key delete key=0123456789abcdefghijklmnopqrstuv", shows: "api-key show"},
		{line: "user add name=ann --password-stdin", stdin: "first", shows: "export"},
		{line: "user set name=ann client-id=ann-*", shows: "export"},
		{line: "user passwd name=ann --password-stdin", stdin: "second", shows: "export"},
		{line: "user import acl-file={dir}/acl", shows: "export"},
		{line: "user show"},
		{line: "acl add user=ann topic=plant/# access=read", shows: "acl show"},
		{line: "acl show"},
		{line: "acl check user=ann topic=plant/oven access=read"},
		{line: "acl delete user=ann topic=plant/#", shows: "acl show"},
		{line: "user delete name=ann", shows: "export"},
		{line: "diff -f {dir}/cluster.yaml"},
		{line: "apply -f {dir}/cluster.yaml", shows: "export"},

		{line: "set max_client_id_size=50", shows: "show max_client_id_size"},
		{line: "show max_client_id_size"},
		{line: "describe max_client_id_size"},
		{line: "config reset", shows: "show max_client_id_size"},
		{line: "config reload", before: []string{"edit max_client_id_size=60"}, shows: "show max_client_id_size"},
		{line: "log level logger=console level=error", shows: "log show"},
		{line: "metrics show"},
		{line: "metrics show --sum mqtt_connect_received", scope: wholeCluster},
		{line: "metrics reset", kind: repeats, shows: "metrics show mqtt_connect_received"},

		{line: "listener start " + listener + " --ssl --certfile={cert} --keyfile={key}", shows: listeners},
		{line: "listener show"},
		{line: "tls show"},
		{line: "tls check --validity=1"},
		{line: "tls clear-pem-cache", kind: repeats},
		{line: "listener stop " + listener, shows: listeners},
		{line: "listener restart " + listener, shows: listeners},
		{line: "listener delete " + listener, shows: listeners},

		{line: "plugin enable --name=vmq_diversity", shows: "plugin show --internal --jq [.plugins[].enabled]"},
		{line: "script load path={dir}/hook.lua", before: []string{"plugin enable --name=vmq_diversity --all-nodes"}, shows: "script show"},
		{line: "script show"},
		{line: "script reload path={dir}/hook.lua", kind: repeats},
		{line: "script unload path={dir}/hook.lua", shows: "script show"},
		{line: "plugin disable --name=vmq_diversity", shows: "plugin show --internal --jq [.plugins[].enabled]"},
		{line: "webhooks register " + webhook, shows: "webhooks show"},
		{line: "webhooks show"},
		{line: "webhooks deregister " + webhook, shows: "webhooks show"},
		{line: "webhooks cache show --reset", before: []string{"cache w1"}, shows: "webhooks cache show"},
		{line: "webhooks cache show", kind: reads},
		{line: "webhooks cache clear", shows: "webhooks cache show"},
		{line: "bridge stop name=hq", before: []string{"set vmq_bridge.tcp.hq=127.0.0.1:1"}, shows: bridges},
		{line: "bridge start", kind: repeats, shows: bridges},

		{line: "context add first socket=/first", shows: "context list"},
		{line: "context use second", before: []string{"context add second socket=/second"}, shows: "context list"},
		{line: "context list"},
		{line: "context show"},
		{line: "context remove second", shows: "context list"},
		{line: "node upgrade", kind: fails},

		{line: "node profile kind=heap file={new}"},
		{line: "node report file={new} --for 0s"}, // a process has one CPU profile, which TestRealScript uses
		{line: "cluster wait --members 2"},
		{line: "node cordon", shows: members},
		{line: "node uncordon", shows: members},
		{line: "node drain --node={n2}", shows: members},
		{line: "cluster join {cluster} --socket={socket3}", shows: members},
		{line: "cluster leave node={n3}", shows: members},
		{line: "cluster leave node={n3} --cancel", shows: members},
		{line: "cluster force-leave {n3}", shows: members},
		{line: "cluster replace node={n4} --yes", scope: oneNode, before: []string{"cluster join {cluster} --socket={socket4}", "wipe"}, shows: members},
		{line: "cluster remove node={n4} --yes", scope: oneNode, shows: members},
		{line: "cookie rotate", before: []string{"cookie a-new-cookie-of-some-length"}, shows: "config diff"},
		{line: "node release-held --socket={socket6}", before: []string{"outage"}, shows: "node status --socket={socket6} --jq .work_held_for"},
		{line: "node stop --node={n2}", shows: members},
		{line: "node stop", shows: "node ping"},
	}
}

// contractFiles are the files in {dir}.
func contractFiles() map[string]string {
	return map[string]string{
		"acl":          "user ann\ntopic read news/#\n",
		"cluster.yaml": "bans:\n  - user: mallory\n",
		"credentials":  "username = admin\npassword = secret\napi-key = key\n",
		"hook.lua":     "hooks = {on_client_gone = function() end}\n",
	}
}
