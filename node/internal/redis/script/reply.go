package script

import (
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/redis/lua"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

const (
	// itemBytes estimates the memory of one element of a reply, excluding its text.
	itemBytes = 100
	// maxReplyDepth limits the nesting of a reply, and thereby detects tables that contain themselves.
	maxReplyDepth = 100
)

// toLua converts the reply of a command as Redis does. A status becomes a table with the field ok, an
// error becomes a table with the field err, and a missing value becomes false.
func (s *session) toLua(c lua.Call, r resp.Reply) lua.Value {
	c.Alloc(len(r.Text))
	if s.resp3 {
		if v := s.toTypedTable(c, r); v != nil {
			return v
		}
	}
	switch r.Kind {
	case resp.Status:
		return fieldTable(c, "ok", string(r.Text))
	case resp.Error:
		return fieldTable(c, "err", string(r.Text))
	case resp.Integer:
		return float64(r.Integer)
	case resp.Null, resp.NullArray:
		if s.resp3 {
			return nil
		}
		return false
	case resp.NestedMap:
		return s.toLua(c, r.Nested())
	case resp.Array, resp.Map, resp.Set, resp.Pairs:
		c.Alloc((1 + len(r.Items)) * itemBytes)
		values := make([]lua.Value, len(r.Items))
		for i, item := range r.Items {
			values[i] = s.toLua(c, item)
		}
		return lua.NewTable(values...)
	}
	return string(r.Text)
}

// toTypedTable converts the replies that have another form after redis.setresp(3). It returns nil for all
// others.
func (s *session) toTypedTable(c lua.Call, r resp.Reply) lua.Value {
	switch r.Kind {
	case resp.Pairs:
		return s.toLua(c, r.Nested())
	case resp.Double:
		n, _ := collection.ParseScore(r.Text) // the only doubles that commands return are scores
		return fieldTable(c, "double", n)
	case resp.Map, resp.NestedMap:
		t := &lua.Table{}
		for pair := range slices.Chunk(r.Items, 2) {
			c.Alloc(itemBytes + t.Set(s.toLua(c, pair[0]), s.toLua(c, pair[1])))
		}
		return fieldTable(c, "map", t)
	case resp.Set:
		t := &lua.Table{}
		for _, item := range r.Items {
			c.Alloc(itemBytes + t.Set(s.toLua(c, item), true))
		}
		return fieldTable(c, "set", t)
	}
	return nil
}

// fieldTable returns a table with a single field.
func fieldTable(c lua.Call, field string, v lua.Value) *lua.Table {
	t := &lua.Table{}
	c.Alloc(itemBytes + t.Set(field, v))
	return t
}

// toReply converts the first result of a script to the reply for the client.
func (s *session) toReply(m *lua.Machine, results []lua.Value) resp.Reply {
	if len(results) == 0 {
		return resp.Reply{Kind: resp.Null}
	}
	if text, ok := results[0].(string); ok {
		// The string was charged when it was created, and one copy stays within twice the limit.
		return resp.Value([]byte(text))
	}
	return replyBuilder{machine: m, resp3: s.resp3}.value(results[0])
}

// replyBuilder converts Lua values to replies, and charges the replies to the script. A value that
// appears many times in the result is copied, and charged, each time.
type replyBuilder struct {
	machine *lua.Machine
	resp3   bool
	depth   int
}

func (b replyBuilder) value(v lua.Value) resp.Reply {
	b.machine.Alloc(itemBytes)
	b.machine.Work(10)
	switch v := v.(type) {
	case string:
		b.machine.Alloc(len(v))
		return resp.Value([]byte(v))
	case float64:
		return resp.Number(lua.Integer(v))
	case bool:
		if b.resp3 {
			return resp.Reply{Kind: resp.Boolean, Integer: resp.OneIf(v).Integer}
		}
		if v {
			return resp.Number(1)
		}
	case *lua.Table:
		if b.depth++; b.depth > maxReplyDepth {
			panic(&lua.Error{Value: "the script returned a table that is nested too deeply or contains itself"})
		}
		if reply, ok := b.typedTable(v); ok {
			return reply
		}
		reply := resp.List()
		for i := 1.0; v.Get(i) != nil; i++ {
			reply.Items = append(reply.Items, b.value(v.Get(i)))
		}
		return reply
	}
	return resp.Reply{Kind: resp.Null}
}

// typedTable converts a table whose field, such as err or map, selects a reply type. It returns false
// for an ordinary array.
func (b replyBuilder) typedTable(t *lua.Table) (resp.Reply, bool) {
	if text, ok := t.Get("err").(string); ok {
		reply := b.line(resp.Error, text)
		reply.Text = reply.Text[:len(strings.TrimRight(text, "\r\n"))]
		return reply, true
	}
	if text, ok := t.Get("ok").(string); ok {
		return b.line(resp.Status, text), true
	}
	if n, ok := t.Get("double").(float64); ok {
		return resp.Reply{Kind: resp.Double, Text: collection.AppendScore(nil, n)}, true
	}
	if text, ok := t.Get("big_number").(string); ok {
		return b.line(resp.BigNumber, text), true
	}
	if verbatim, ok := t.Get("verbatim_string").(*lua.Table); ok {
		_, hasFormat := verbatim.Get("format").(string)
		if text, ok := verbatim.Get("string").(string); ok && hasFormat {
			return resp.Reply{Kind: resp.Verbatim, Text: b.value(text).Text}, true
		}
	}
	if members, ok := t.Get("map").(*lua.Table); ok {
		return b.members(resp.Map, members), true
	}
	if members, ok := t.Get("set").(*lua.Table); ok {
		return b.members(resp.Set, members), true
	}
	return resp.Reply{}, false
}

// line returns a reply of a kind that cannot contain line breaks.
func (b replyBuilder) line(kind resp.Kind, text string) resp.Reply {
	chargeLine(b.machine, text)
	return resp.Reply{Kind: kind, Text: resp.StatusText(text).Text}
}

// chargeLine charges the cost of copying text and replacing its line breaks.
func chargeLine(m *lua.Machine, text string) {
	m.Alloc(len(text))
	m.Work(len(text) / 8)
}

// members returns the keys of a table as a set, or its keys and values as a map.
func (b replyBuilder) members(kind resp.Kind, t *lua.Table) resp.Reply {
	reply := resp.Reply{Kind: kind}
	for key, v, _ := b.machine.Next(t, nil); key != nil; key, v, _ = b.machine.Next(t, key) {
		reply.Items = append(reply.Items, b.value(key))
		if kind == resp.Map {
			reply.Items = append(reply.Items, b.value(v))
		}
	}
	return reply
}
