package cli

// contractCases has at least one case for every command. They run in this order against the nodes n1 and n2, and each may
// rely on the changes of those before it. Commands are sent to n1, and clients connect to n2.
//
// A line can contain these variables: {n1} to {n5} are the names of nodes, {socket3} to {socket5} the sockets of the nodes that are
// not in the cluster at first, {cluster} is n1's discovery address, {port} a free port, {dir} the directory with the files of
// contractFiles, and {new} a path that does not exist yet. See contractCluster.prepare for the steps of "before".
func contractCases() []contractCase {
	const (
		clients       = "session show --client_id --is_online"
		subscriptions = "subscriptions list"
		listener      = "address=127.0.0.1 port={port}"
		listeners     = "listener show --jq [.listeners[]|[.port,.status]]"
		webhook       = "hook=auth_on_publish_m5 endpoint=http://127.0.0.1:1/hook"
		bridges       = `bridge show --jq [.bridges[].state=="stopped"]`
		members       = "cluster show --jq [.members[]|[.node,.running,.cordoned]]"
	)
	return []contractCase{
		{line: "cluster rebalance", before: []string{"connect r1 r2 r3 r4"}, kind: converges, shows: "session show --client_id --node"},
		{line: "session disconnect batch count=1 -f r1,r2,r3,r4", kind: repeats, before: []string{"connect b1"}, shows: clients},
		{line: "session disconnect client-id=c1", kind: converges, before: []string{"connect c1 c2 c3 c4"}, shows: clients},
		{line: "session disconnect clients client-ids=c1,c2", kind: converges, shows: clients},
		{line: "clients kick c3", kind: converges, shows: clients},
		{line: "session delete client_id=c3", kind: converges, shows: clients},
		{line: "subscriptions add c1 plant/# 1", kind: converges, shows: subscriptions},
		{line: "subscriptions del c1 a", kind: converges, before: []string{"subscriptions add c1 a 0"}, shows: subscriptions},
		{line: "session unsubscribe client-id=c1 topic=b", kind: converges, before: []string{"subscriptions add c1 b 0"}, shows: subscriptions},
		{
			line: "session reauthorize username=ann client-id=c4", kind: converges, shows: subscriptions,
			before: []string{"subscriptions add c4 c 0", "plugin disable --name=vmq_acl --node={n2}"},
		},
		{line: "pub topic=plant/oven message=21 --retain", kind: repeats, shows: "retain show"},

		{line: "session show", kind: reads},
		{line: "session inspect client-id=c1", kind: reads},
		{line: "clients list", kind: reads},
		{line: "clients show c4", kind: reads},
		{line: "sessions list", kind: reads},
		{line: "sessions show c1", kind: reads},
		{line: "subscriptions list", kind: reads},
		{line: "subscriptions show c1", kind: reads},
		{line: "routes list", kind: reads},
		{line: "routes show plant/oven", kind: reads},
		{line: "topics list", kind: reads},
		{line: "topics show plant/oven", kind: reads},
		{line: "queue show client-id=c1", kind: reads},
		{line: "retain show", kind: reads},
		{line: "sub topic=plant/# --count 1", kind: streams},
		{line: "trace client client-id=c4 --for 30s", kind: streams, stop: "trace stop_all"},
		{line: "trace stop_all", kind: converges, scope: perNode, before: []string{"trace c4"}},

		{line: "queue purge client-id=c1", kind: converges, shows: "queue show client-id=c1"},
		{line: "retain delete --topic=plant/oven", kind: converges, shows: "retain show"},
		{line: "retain delete-expired", kind: converges, before: []string{"expire old/news"}},
		{line: "migrate vernemq={vernemq} api={vernemq-api} --credentials={dir}/credentials", kind: converges, shows: "retain show"},
		{line: "backup {new}", kind: reads},
		{line: "backup verify {dir}/saved", kind: reads, scope: noNode, before: []string{"backup {dir}/saved"}},
		{line: "restore {dir}/saved --socket={socket5}", kind: converges, shows: "retain show --socket={socket5}"},
		{line: "losses show", kind: reads},
		{line: "events", kind: reads},
		{line: "top --once --interval=100ms", kind: reads},

		{line: "ban add user=guest", kind: converges, shows: "ban show"},
		{line: "ban show", kind: reads},
		{line: "ban delete user=guest", kind: converges, shows: "ban show"},
		{line: "api-key create scope=metrics", kind: repeats, shows: "api-key show"},
		{line: "api-key add key=0123456789abcdefghijklmnopqrstuv", kind: converges, shows: "api-key show"},
		{line: "api-key show", kind: reads},
		{line: "whoami", kind: reads},
		{line: "api-key delete key=0123456789abcdefghijklmnopqrstuv", kind: converges, shows: "api-key show"},
		{line: "user add name=ann --password-stdin", stdin: "first", kind: converges, shows: "export"},
		{line: "user passwd name=ann --password-stdin", stdin: "second", kind: converges, shows: "export"},
		{line: "user import acl-file={dir}/acl", kind: converges, shows: "export"},
		{line: "user show", kind: reads},
		{line: "acl add user=ann topic=plant/# access=read", kind: converges, shows: "acl show"},
		{line: "acl show", kind: reads},
		{line: "acl check user=ann topic=plant/oven access=read", kind: reads},
		{line: "acl delete user=ann topic=plant/#", kind: converges, shows: "acl show"},
		{line: "user delete name=ann", kind: converges, shows: "export"},
		{line: "diff -f {dir}/cluster.yaml", kind: reads},
		{line: "apply -f {dir}/cluster.yaml", kind: converges, shows: "export"},
		{line: "export", kind: reads},
		{line: "audit show", kind: reads, scope: perNode},

		{line: "set max_client_id_size=50", kind: converges, scope: perNode, shows: "show max_client_id_size"},
		{line: "show max_client_id_size", kind: reads, scope: perNode},
		{line: "describe max_client_id_size", kind: reads, scope: perNode},
		{line: "config show", kind: reads, scope: perNode},
		{line: "config diff", kind: reads},
		{line: "config reset", kind: converges, scope: perNode, shows: "show max_client_id_size"},
		{line: "config reload", kind: converges, scope: perNode, before: []string{"edit max_client_id_size=60"}, shows: "show max_client_id_size"},
		{line: "log level logger=console level=error", kind: converges, scope: perNode, shows: "log show"},
		{line: "log show", kind: reads, scope: perNode},
		{line: "log show config", kind: reads, scope: perNode},
		{line: "metrics show", kind: reads, scope: perNode},
		{line: "metrics show --sum mqtt_connect_received", kind: reads},
		{line: "metrics reset", kind: repeats, scope: perNode, shows: "metrics show mqtt_connect_received"},

		{line: "listener start " + listener + " --ssl --certfile={cert} --keyfile={key}", kind: converges, scope: perNode, shows: listeners},
		{line: "listener show", kind: reads, scope: perNode},
		{line: "tls show", kind: reads, scope: perNode},
		{line: "tls check --validity=1", kind: reads, scope: perNode},
		{line: "tls clear-pem-cache", kind: repeats, scope: perNode},
		{line: "listener stop " + listener, kind: converges, scope: perNode, shows: listeners},
		{line: "listener restart " + listener, kind: converges, scope: perNode, shows: listeners},
		{line: "listener delete " + listener, kind: converges, scope: perNode, shows: listeners},

		{line: "plugin enable --name=vmq_diversity", kind: converges, scope: perNode, shows: "plugin show --internal --jq [.plugins[].enabled]"},
		{line: "script load path={dir}/hook.lua", kind: converges, scope: perNode, before: []string{"plugin enable --name=vmq_diversity --all-nodes"}, shows: "script show"},
		{line: "script show", kind: reads, scope: perNode},
		{line: "script reload path={dir}/hook.lua", kind: repeats, scope: perNode},
		{line: "script unload path={dir}/hook.lua", kind: converges, scope: perNode, shows: "script show"},
		{line: "plugin show", kind: reads, scope: perNode},
		{line: "plugin disable --name=vmq_diversity", kind: converges, scope: perNode, shows: "plugin show --internal --jq [.plugins[].enabled]"},
		{line: "webhooks register " + webhook, kind: converges, scope: perNode, shows: "webhooks show"},
		{line: "webhooks show", kind: reads, scope: perNode},
		{line: "webhooks deregister " + webhook, kind: converges, scope: perNode, shows: "webhooks show"},
		{line: "webhooks cache show --reset", kind: converges, scope: perNode, before: []string{"cache w1"}, shows: "webhooks cache show"},
		{line: "webhooks cache show", kind: reads, scope: perNode},
		{line: "webhooks cache clear", kind: converges, shows: "webhooks cache show"},
		{line: "bridge stop name=hq", kind: converges, scope: perNode, before: []string{"set vmq_bridge.tcp.hq=127.0.0.1:1"}, shows: bridges},
		{line: "bridge start", kind: repeats, scope: perNode, shows: bridges},
		{line: "bridge show", kind: reads, scope: perNode},

		{line: "context add first socket=/first", kind: converges, scope: noNode, shows: "context list"},
		{line: "context use second", kind: converges, scope: noNode, before: []string{"context add second socket=/second"}, shows: "context list"},
		{line: "context list", kind: reads, scope: noNode},
		{line: "context show", kind: reads, scope: noNode},
		{line: "context remove second", kind: converges, scope: noNode, shows: "context list"},
		{line: "version", kind: reads, scope: noNode},
		{line: "node upgrade", kind: fails, scope: noNode},

		{line: "status", kind: reads, scope: perNode},
		{line: "node status", kind: reads, scope: perNode},
		{line: "node ping", kind: reads, scope: perNode},
		{line: "node start", kind: reads, scope: perNode},
		{line: "node profile kind=heap file={new}", kind: reads, scope: oneNode},
		{line: "node report file={new}", kind: reads, scope: oneNode},
		{line: "node verify", kind: reads, scope: oneNode},
		{line: "node safe-to-stop", kind: reads, scope: oneNode},
		{line: "doctor", kind: reads},
		{line: "cluster show", kind: reads},
		{line: "cluster wait --members 2", kind: reads},
		{line: "node cordon", kind: converges, scope: oneNode, shows: members},
		{line: "node uncordon", kind: converges, scope: perNode, shows: members},
		{line: "node drain --node={n2}", kind: converges, scope: oneNode, shows: members},
		{line: "cluster join {cluster} --socket={socket3}", kind: converges, scope: oneNode, shows: members},
		{line: "cluster leave node={n3}", kind: converges, scope: oneNode, shows: members},
		{line: "cluster leave node={n3} --cancel", kind: converges, scope: oneNode, shows: members},
		{line: "cluster force-leave {n3}", kind: converges, scope: oneNode, shows: members},
		{line: "cluster remove node={n4} --yes", kind: converges, scope: oneNode, before: []string{"cluster join {cluster} --socket={socket4}"}, shows: members},
		{line: "node stop --node={n2}", kind: converges, scope: oneNode, shows: members},
		{line: "node stop", kind: converges, scope: oneNode, shows: "node ping"},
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
