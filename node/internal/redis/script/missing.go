package script

import (
	"cmp"

	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// missingNames holds the globals and library members that Redis provides to scripts and snakes does
// not. Members are listed without their library, because the interpreter knows only the name by which
// a script called them.
var missingNames = map[string]resp.Feature{
	"coroutine": resp.LuaCoroutines,

	"new":                        resp.LuaJSONSettings,
	"decode_array_with_array_mt": resp.LuaJSONSettings,
	"decode_invalid_numbers":     resp.LuaJSONSettings,
	"decode_max_depth":           resp.LuaJSONSettings,
	"encode_invalid_numbers":     resp.LuaJSONSettings,
	"encode_keep_buffer":         resp.LuaJSONSettings,
	"encode_max_depth":           resp.LuaJSONSettings,
	"encode_number_precision":    resp.LuaJSONSettings,
	"encode_sparse_array":        resp.LuaJSONSettings,

	"acl_check_cmd": resp.LuaFunctions,
	"dump":          resp.LuaFunctions,
	"gcinfo":        resp.LuaFunctions,
	"getfenv":       resp.LuaFunctions,
	"load":          resp.LuaFunctions,
	"newproxy":      resp.LuaFunctions,
	"setfenv":       resp.LuaFunctions,
	"setn":          resp.LuaFunctions,
}

// noteUndefined is called when the script fails to read a global or calls nil. A script that only tests
// whether a library has a member does neither.
func (s *session) noteUndefined(name string) { s.noteMissing(missingNames[name]) }

// noteMissing records the first feature that the script has missed. It is reported even if the script
// catches the error.
func (s *session) noteMissing(f resp.Feature) { s.lacks = cmp.Or(s.lacks, f) }
