package scale

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// lifetime is the expiry interval of the messages that expire, in seconds.
const lifetime = 3

// describeSession has a durable session whose client acknowledges nothing until the last operation.
func describeSession() collection {
	const filter = "jobs/#"
	awaitBacklog := func(p *pair) { p.awaitCount(queued, p.size-window) }
	fill := func(p *pair) { p.publish(0, nil); awaitBacklog(p) }
	connect := func(p *pair) { p.subscribe(p.first, "reader", filter, ignore) }
	return collection{"session", []operation{
		{"accept", connect, fill},
		{"list", nil, func(p *pair) { p.expectRows("queue show client-id=reader") }},
		{"reconnect", nil, func(p *pair) { connect(p); awaitBacklog(p) }},
		{"change", nil, func(p *pair) {
			p.run("set max_online_messages=9000000 max_offline_messages=9000000 --all")
			awaitBacklog(p)
		}},
		{"restart", nil, func(p *pair) { p.restart(); connect(p); awaitBacklog(p) }},
		{"expire", func(p *pair) { p.publish(lifetime, nil) }, awaitBacklog},
		{"move", nil, func(p *pair) {
			p.subscribe(p.second, "reader", filter, ignore)
			p.awaitCount(queuedOnFirst, 0)
			awaitBacklog(p)
		}},
		{"retry", nil, func(p *pair) { p.subscribe(p.second, "reader", filter, complete); p.awaitCount(completed, p.size) }},
		{"purge", func(p *pair) { connect(p); fill(p) }, func(p *pair) { p.run("queue purge client-id=reader --yes"); p.awaitCount(queued, 0) }},
	}}
}

// describeGroup has a group whose workers hang, except in the operation "retry".
func describeGroup(policy string) collection {
	awaitBacklog := func(p *pair) { p.awaitCount(unfinished, p.size) }
	fill := func(p *pair) { p.publish(0, nil); awaitBacklog(p) }
	declare := func(p *pair) {
		p.addGroup("g", &pb.GroupSettings{Policy: &policy, OnReject: new("retry"), Unconfirmed: new("complete"), RetryDelay: durationpb.New(time.Millisecond)})
		p.connectWorkers(ignore)
	}
	prepareMove := func(p *pair) {
		p.setGroup(&pb.GroupSettings{Paused: new(true)})
		fill(p)
		p.addGroup("h", &pb.GroupSettings{Policy: &policy})
	}
	return collection{policy, []operation{
		{"accept", declare, fill},
		{"list", nil, func(p *pair) { call(p, pb.GroupServiceClient.InspectGroup, &pb.InspectGroupRequest{Name: "g"}) }},
		{"reconnect", nil, func(p *pair) { p.connectWorkers(ignore); awaitBacklog(p) }},
		{"change", nil, func(p *pair) { p.limitGroup(9_000_000); awaitBacklog(p) }},
		{"restart", nil, func(p *pair) { p.restart(); p.connectWorkers(ignore); awaitBacklog(p) }},
		{"expire", func(p *pair) { p.publish(lifetime, nil) }, awaitBacklog},
		{"retry", nil, func(p *pair) {
			p.connectWorkers(rejectOnce)
			p.awaitCount(completed, p.size)
			p.awaitCount(unfinished, 0)
		}},
		{"move", prepareMove, func(p *pair) {
			call(p, pb.GroupServiceClient.MoveJobs, &pb.MoveJobsRequest{Name: "g", To: "h"})
			awaitBacklog(p)
		}},
		{"purge", nil, func(p *pair) { p.purgeGroup("h"); p.awaitCount(unfinished, 0) }},
	}}
}

// describeDeadLetters has a group whose workers reject every job. Dead letters have no lifetime, but newer ones displace them.
func describeDeadLetters() collection {
	awaitDead := func(p *pair) { p.awaitCount(unfinished, 0); p.awaitCount(deadLetters, p.size) }
	fill := func(p *pair) { p.publish(0, nil); awaitDead(p) }
	connect := func(p *pair) { p.subscribe(p.first, "worker", "$share/g/jobs/#", reject) }
	declare := func(p *pair) {
		p.run(fmt.Sprint("set --all max_dead_letters=", p.size))
		p.addGroup("g", &pb.GroupSettings{DeadOverflow: new("drop_old")})
		connect(p)
	}
	return collection{"dead letters", []operation{
		{"accept", declare, fill},
		{"list", nil, (*pair).listDeadLetters},
		{"reconnect", nil, func(p *pair) { connect(p); awaitDead(p) }},
		{"change", nil, func(p *pair) { p.limitGroup(9_000_000); awaitDead(p) }},
		{"restart", nil, func(p *pair) { p.restart(); connect(p); awaitDead(p) }},
		{"expire", nil, fill},
		{"retry", nil, func(p *pair) { p.run("dead-letter replay group=g --yes --must-change"); awaitDead(p) }},
		{"move", nil, func(p *pair) { p.removeFirst(); awaitDead(p) }},
		{"purge", nil, func(p *pair) { p.run("dead-letter delete group=g --yes"); p.awaitCount(deadLetters, 0) }},
	}}
}

// describeDelayed has messages that are due tomorrow, close together and in no order. In "expire", as many others become due, and find
// their group full. In "retry", the group takes them.
func describeDelayed() collection {
	awaitDelayed := func(p *pair) { p.awaitCount(delayed, p.size) }
	tomorrow := func(i int) int { return 86400 + i*7919%600 }
	soon := func(i int) int { return lifetime + i%2 }
	declare := func(p *pair) { p.addGroup("g", &pb.GroupSettings{MaxMessages: new(int64(1))}) }
	return collection{"delayed", []operation{
		{"accept", declare, func(p *pair) { p.publish(0, tomorrow); awaitDelayed(p) }},
		{"list", nil, (*pair).listDelayed},
		{"reconnect", nil, func(p *pair) { p.connectWorkers(complete); awaitDelayed(p) }},
		{"change", nil, func(p *pair) {
			p.run("set --all max_delayed_messages=9000000")
			p.setGroup(&pb.GroupSettings{Paused: new(true)})
			awaitDelayed(p)
		}},
		{"restart", nil, func(p *pair) { p.restart(); p.connectWorkers(complete); awaitDelayed(p) }},
		{"expire", func(p *pair) { p.publish(0, soon) }, func(p *pair) { time.Sleep((lifetime + 2) * time.Second); p.awaitCount(delayed, 2*p.size-1) }},
		{"retry", nil, func(p *pair) { p.limitGroup(0); awaitDelayed(p) }},
		{"move", func(p *pair) { p.purgeGroup("g") }, func(p *pair) { p.removeFirst(); awaitDelayed(p) }},
		{"purge", nil, func(p *pair) { p.run("delayed delete topic=# --yes"); p.awaitCount(delayed, 0) }},
	}}
}
