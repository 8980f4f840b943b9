package admin

import (
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// Zones and announced addresses are meant to differ, so doctor must not report them.
func TestZoneAndAddressAreSpecificToANode(t *testing.T) {
	node := func(name, zone string) *pb.NodeSettings {
		return &pb.NodeSettings{Node: name, Settings: []*pb.Setting{
			{Key: "cluster.zone", Value: zone, Origin: pb.SettingOrigin_SETTING_ORIGIN_SET},
			{Key: "cluster.announced_address", Value: name + ":44053", Origin: pb.SettingOrigin_SETTING_ORIGIN_SET},
		}}
	}
	if got := compareNodes([]*pb.NodeSettings{node("n1", "east"), node("n2", "west")}, false); got != nil {
		t.Error(got)
	}
}

func TestRelativePathsAreNodeSpecific(t *testing.T) {
	for _, key := range []string{"admin.certfile", "listener.ssl.keyfile", "listener.https.console.certfile"} {
		if !isNodeSpecific(key, []string{"cluster/a/broker.crt", "cluster/b/broker.crt"}) || isNodeSpecific(key, []string{"broker.crt", ""}) {
			t.Errorf("%s must differ only if a node lacks the file", key)
		}
	}
}
