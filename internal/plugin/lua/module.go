package lua

import (
	gopher "github.com/yuin/gopher-lua"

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
