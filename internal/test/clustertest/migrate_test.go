package clustertest_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// With its default limits, mosquitto sends only 1,020 retained messages to a subscription with QoS 1.
func TestSystemMigrateFromMosquitto(t *testing.T) {
	t.Parallel()
	const count = 1500
	old, _ := startMosquittoWith(t, "sys_interval 1\n")
	n := newNode(t, "n")
	start(t, n)
	device := connect(t, who{Addr: old, ID: "device", Version: 5})
	for i := range count {
		if err := device.tryPublish(fmt.Sprint("state/", i), fmt.Sprint("value-", i), 1, true); err != nil {
			t.Fatal(err)
		}
	}
	noAPI := httptest.NewServer(http.NotFoundHandler())
	defer noAPI.Close()
	got := runAdminLine(t, n, "migrate --only=retained --format=csv", old, "api="+noAPI.URL)
	if !strings.Contains(got, fmt.Sprintf("messages,%d,0,0,0,0", count)) {
		t.Error(got)
	}
	if got := runAdminLine(t, n, "retain show topic=state/7"); !strings.Contains(got, "value-7 ") {
		t.Error(got)
	}
}
