package peer

import (
	"bytes"
	"encoding/hex"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// TestFormats: the bytes on connections between nodes are the same in all versions. Only the body of a
// handshake may grow, at its end; its line here is then renewed by hand.
func TestFormats(t *testing.T) {
	id := identity(1)
	id.Incarnation, id.Generation = 5, message.Generation{Number: 3, Random: 1 << 60}
	var record bytes.Buffer
	own := hello{kind: 2, anyCluster: true, versions: versionRange{1, 2}, target: 7, id: id}
	if _, err := (handshake{testSecret(), make([]byte, 32)}).writeHello(&record, labelDialer, []byte("former"), own); err != nil {
		t.Fatal(err)
	}
	d, p := direct("a/b"), publish("a/c", 2)
	addressed := *p
	addressed.Addressed, addressed.Recipients = true, []Recipient{{"c", 300}}
	for _, c := range []struct {
		name, want string
		got        []byte
	}{
		{
			"handshake", "6d7161646d696e01020100010002001b00000000000000010000000000000007000000000000004d00000003000000051000000000000000" +
				"47c211081dd1055df9a91aa25f107882b2f6aa2cfcc671606f86bbad5dd39a430a6e6f6465314074657374" + "03312e30" + "0b6e6f6465313a3434303533",
			record.Bytes(),
		},
		{
			"direct", "0000002e02050800016301016703612f230201ac02010200000000000000000000000000000000000000000003612f620000",
			appendFrame(nil, 5, d),
		},
		{
			"publish", "0000002c0180808080802007010200000000000000000000000000000000000000000003612f6300077061796c6f6164",
			appendFrame(nil, 1<<40, p),
		},
		{
			"addressed", "0000002d06050700010163ac02010200000000000000000000000000000000000000000003612f6300077061796c6f6164",
			appendFrame(nil, 5, &addressed),
		},
		{
			"reference", "000000230805000101a08d06010100000000000000010000000000000000000000030001740000",
			appendReferenceFrame(nil, 5, largeEnvelope(3)),
		},
	} {
		if got := hex.EncodeToString(c.got); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", c.name, got, c.want)
		}
	}
}

// A later release may set a further option in a Direct.
func TestUnknownOptionIsIgnored(t *testing.T) {
	b, _ := hex.DecodeString("0205080001630d016703612f230201ac02010200000000000000000000000000000000000000000003612f620000")
	if got, err := decodeFrame(b[0], b[2:]); err != nil || !bytes.Equal(appendFrame(nil, 1, got), appendFrame(nil, 1, direct("a/b"))) {
		t.Errorf("got %+v, %v", got, err)
	}
}
