package lua

import (
	"context"
	"log/slog"

	gopher "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
	"github.com/mqadmin/mqadmin/internal/plugin/lua/vm"
)

// openModules gives a state the modules of VerneMQ's scripts, each from its own file.
func (st *state) openModules(s *vm.State) {
	st.State = s
	s.L.G.Global.RawSetString("__SCRIPT_INSTANCE_ID__", gopher.LNumber(st.number))
	for name, functions := range map[string]map[string]gopher.LGFunction{
		"json": st.json(), "http": st.http(), "kv": st.kv(), "log": st.log(), "crypto": st.crypto(), "bcrypt": st.bcrypt(),
		"obf": st.obf(), "vmq_api": st.api(), "auth_cache": st.authCache(),
	} {
		s.Register(name, functions)
	}
	for name, load := range st.script.engine.o.Modules {
		s.RegisterBlocking(name, load)
	}
}

func (st *state) api() map[string]gopher.LGFunction {
	return map[string]gopher.LGFunction{
		"disconnect_by_subscriber_id": func(L *gopher.LState) int {
			id := st.subscriberID(1)
			cleanup := false
			if options, ok := L.Get(2).(*gopher.LTable); ok {
				cleanup = gopher.LVAsBool(options.RawGetString("do_cleanup"))
			}
			found, err := false, error(nil)
			st.Wait(func() { found, err = st.sessions().Disconnect(L.Context(), id, cleanup) })
			if err != nil {
				L.RaiseError("disconnecting %s: %s", id.String(), err.Error())
			}
			text := "not_found"
			if found {
				text = "ok"
			}
			L.Push(gopher.LString(text))
			return 1
		},
		"reauthorize_subscriptions": func(L *gopher.LState) int {
			user, id := value.OptString(L, 1, ""), st.subscriberID(2)
			var err error
			st.Wait(func() { err = st.sessions().Reauthorize(L.Context(), id, user) })
			if err != nil {
				L.RaiseError("reauthorizing %s: %s", id.String(), err.Error())
			}
			L.Push(gopher.LString("ok"))
			return 1
		},
	}
}

func (st *state) sessions() Sessions {
	s := st.script.engine.o.Sessions
	if s == nil {
		st.L.RaiseError("vmq_api cannot be used while a script is being loaded")
	}
	return s
}

// subscriberID reads {mountpoint = , client_id = }.
func (st *state) subscriberID(argument int) message.SessionID {
	t := st.L.CheckTable(argument)
	client, ok := t.RawGetString("client_id").(gopher.LString)
	if !ok {
		st.L.ArgError(argument, "want {mountpoint = …, client_id = …}")
	}
	return message.SessionID{Mountpoint: gopher.LVAsString(t.RawGetString("mountpoint")), ClientID: string(client)}
}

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
