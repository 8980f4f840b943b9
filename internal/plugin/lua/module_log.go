package lua

import (
	"context"
	"log/slog"

	gopher "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
)

func (st *state) log() map[string]gopher.LGFunction {
	out := map[string]gopher.LGFunction{}
	for name, level := range map[string]slog.Level{
		"debug": slog.LevelDebug, "info": slog.LevelInfo, "warning": slog.LevelWarn, "error": slog.LevelError,
	} {
		out[name] = func(L *gopher.LState) int {
			st.script.log.Log(context.Background(), level, value.Text(L.CheckAny(1)))
			L.Push(gopher.LTrue)
			return 1
		}
	}
	return out
}
