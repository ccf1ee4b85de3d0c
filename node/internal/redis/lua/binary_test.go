package lua

import (
	"context"
	"errors"
	"testing"
	"time"
)

// runWithInput runs a program in which the global variables a and b hold the given strings.
func runWithInput(source, a, b string) error {
	globals := NewGlobals()
	globals.Freeze()
	m := NewMachine(context.Background(), globals, Limits{
		Time: time.Hour, Clock: func() time.Duration { return 0 }, Memory: 8 << 20,
	})
	m.SetGlobal("a", a)
	m.SetGlobal("b", b)
	program, err := m.Compile(source)
	if err == nil {
		_, err = m.Run(program)
	}
	if _, isLimit := errors.AsType[*LimitError](err); isLimit {
		return nil
	}
	return err
}

// The expected results are those of Valkey 9.1.
func TestBinaryLibraries(t *testing.T) {
	const prelude = `local function hex(s)
		return (s:gsub('.', function(c) return ('%02x'):format(c:byte()) end))
	end `
	for _, row := range [][2]string{
		{`hex(cmsgpack.pack(127, 128, 65536, 2^32))`, "7fcc80ce00010000cf0000000100000000"},
		{`hex(cmsgpack.pack(-32, -33, -129, -2^31 - 1))`, "e0d0dfd1ff7fd3ffffffff7fffffff"},
		{`hex(cmsgpack.pack(0.5, 0.1, 1/0))`, "ca3f000000cb3fb999999999999aca7f800000"},
		{`hex(cmsgpack.pack({}, {true, 'a'}, {k = false}, {[2] = 1}, nil, hex))`, "9092c3a16181a16bc2810201c0c0"},
		{`hex(cmsgpack.pack(('x'):rep(32)):sub(1, 2) .. cmsgpack.pack(('x'):rep(256)):sub(1, 3))`, "d920da0100"},
		{`cmsgpack.unpack('\1\161a\192\209\255\127')`, "1 a nil -129"},
		{`cmsgpack.unpack_one('\1\2\3', 1)`, "2 2"},
		{`cmsgpack.unpack_limit('\1\2\3', 5, 1)`, "-1 2 3"},
		{`pcall(cmsgpack.unpack, '\221\255\255\255\255')`, "false Missing bytes in input."},
		{`hex(struct.pack('>I2<i3 s!4 i c0', 258, -2, 'a', 1, 'xy'))`, "0102feffff610000010000007879"},
		{`struct.unpack('>Bc0 h s', '\2ab\255\254end\0rest')`, "ab -2 end 10"},
		{`struct.unpack('dL', struct.pack('dL', 0.1, 2^63))`, "0.1 9.2233720368548e+18 17"},
		{`struct.size('!bdbh'), struct.size('bdc10')`, "20 19"},
	} {
		got, err := run(prelude+"return "+row[0], Limits{Time: time.Minute, Memory: 4 << 20})
		if err != nil || got != row[1] {
			t.Errorf("%s\ngot  %q, %v\nwant %q", row[0], got, err, row[1])
		}
	}
}

// FuzzMsgpack checks that the decoder survives any input, and that whatever it accepts stays the same
// over further round trips. The first round trip may drop tables that are nested too deeply.
func FuzzMsgpack(f *testing.F) {
	for _, data := range []string{
		"\x01\xa1a\xc0", "\x82\xa1k\x92\xc3\xca\x3f\x00\x00\x00\x01\xd1\xff\x7f", "\xdd\xff\xff\xff\xff\x01",
		"\xdb\xff\xff\xff\xff", "\x81\xc0\x01", "\x91\x91\x91\x90", "\xcf\xff\xff\xff\xff\xff\xff\xff\xff",
	} {
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data string) {
		err := runWithInput(`
			local ok, next, value = pcall(cmsgpack.unpack_one, a)
			pcall(cmsgpack.unpack, a)
			if not ok then return end
			assert(next == -1 or next > 0 and next < #a, 'offset out of range')
			local decoded
			ok, decoded = pcall(cmsgpack.unpack, cmsgpack.pack(value))
			if not ok then
				assert(decoded:find('table index is nil'), decoded) -- a dropped table was a key
				return
			end
			local packed = cmsgpack.pack(decoded)
			assert(cmsgpack.pack((cmsgpack.unpack(packed))) == packed, 'round trip differs')`, data, "")
		if err != nil {
			t.Error(err)
		}
	})
}

// FuzzStruct checks that unpack survives any format and data, never reads beyond the data, and agrees
// with size.
func FuzzStruct(f *testing.F) {
	f.Add(">Bc0 h s", "\x02ab\xff\xfeend\x00")
	f.Add("!4 b i3 d I32 x f", string(make([]byte, 64)))
	f.Add("bc0", "\xff")
	f.Add("c2147483647", "")
	f.Fuzz(func(t *testing.T, format, data string) {
		err := runWithInput(`
			local results = {pcall(struct.unpack, a, b)}
			if not results[1] then return end
			local next = table.remove(results)
			assert(next >= 1 and next <= #b + 1, 'position out of range')
			local isFixed, size = pcall(struct.size, a)
			if isFixed then
				assert(size == next - 1, 'size differs')
				if #results < 1000 then
					assert(#struct.pack(a, unpack(results, 2)) == size, 'packed length differs')
				end
			end`, format, data)
		if err != nil {
			t.Error(err)
		}
	})
}
