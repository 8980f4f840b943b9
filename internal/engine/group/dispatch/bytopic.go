package dispatch

import "strings"

// ByTopic chooses by rendezvous hashing: each member has a weight for each topic, and the heaviest
// gets its messages. So a member that comes or goes moves no topics but its own, and nodes agree
// without asking each other. A node with other weights would break the order of a topic's messages:
// TestWeightsStay.

// Hash is FNV-1a; that of hash/fnv allocates.
func Hash(s string) uint64 {
	h := uint64(0xcbf29ce484222325)
	for i := range len(s) {
		h = (h ^ uint64(s[i])) * 0x100000001b3
	}
	return h
}

// HashTopic returns the hash by which ByTopic assigns and orders a message. The presence events of one client count as
// one topic, although they differ in the node and in the last level.
func HashTopic(name string) uint64 {
	rest, isAboutNode := strings.CutPrefix(name, "$SYS/brokers/")
	if !isAboutNode {
		return Hash(name)
	}
	_, rest, _ = strings.Cut(rest, "/")
	rest, isAboutClient := strings.CutPrefix(rest, "clients/")
	client, event, _ := strings.Cut(rest, "/")
	if isAboutClient && (event == "connected" || event == "disconnected") {
		return Hash(client)
	}
	return Hash(name)
}

// Weight returns the weight of a member for a topic, both given as hashes. It is the finalizer of
// MurmurHash3, since FNV-1a alone leaves similar names with similar weights.
func Weight(member, topic uint64) uint64 {
	h := member ^ topic
	h = (h ^ h>>33) * 0xff51afd7ed558ccd
	h = (h ^ h>>33) * 0xc4ceb9fe1a85ec53
	return h ^ h>>33
}
