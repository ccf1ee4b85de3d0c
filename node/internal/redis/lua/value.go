package lua

// Value is a Lua value: nil, bool, float64, string, *Table, *Function or *Userdata.
type Value = any

// Userdata is an opaque value that scripts can only store and compare.
type Userdata struct{ name string }

// Null represents JSON's null. Nil cannot do that, because a table cannot store it.
var Null = &Userdata{name: "userdata: (nil)"}

// Function is a Lua closure or a native function written in Go.
type Function struct {
	native   func(Call) []Value
	proto    *proto
	upvalues []*cell
}

// Native returns a function that scripts can call. f must charge its allocations and loops to the
// machine.
func Native(f func(Call) []Value) *Function { return &Function{native: f} }

// TypeName returns the type of v, as the Lua function type does.
func TypeName(v Value) string {
	switch v.(type) {
	case nil:
		return "nil"
	case bool:
		return "boolean"
	case float64:
		return "number"
	case string:
		return "string"
	case *Table:
		return "table"
	case *Function:
		return "function"
	}
	return "userdata"
}

func isTrue(v Value) bool { return v != nil && v != false }

func isText(v Value) bool {
	switch v.(type) {
	case string, float64:
		return true
	}
	return false
}

// Text converts a string or a number to a string. It returns false for other types.
func Text(v Value) (string, bool) {
	switch v := v.(type) {
	case string:
		return v, true
	case float64:
		return formatNumber(v), true
	}
	return "", false
}

// nth returns values[i], or nil if the list is shorter.
func nth(values []Value, i int) Value {
	if i < len(values) {
		return values[i]
	}
	return nil
}

func first(values []Value) Value { return nth(values, 0) }

// one returns a list with a single value.
func one(v Value) []Value { return []Value{v} }
