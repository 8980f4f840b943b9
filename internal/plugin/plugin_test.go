package plugin_test

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/plugin"
)

func TestNoFilesHasNothingToWatchOrReload(t *testing.T) {
	var instance struct{ plugin.NoFiles }
	if files, err := instance.Files(), instance.Reload(); len(files) > 0 || err != nil {
		t.Errorf("files %q, error %v", files, err)
	}
}
