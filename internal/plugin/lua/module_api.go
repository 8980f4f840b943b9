package lua

import (
	gopher "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
)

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
