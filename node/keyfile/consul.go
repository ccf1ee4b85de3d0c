package keyfile

import (
	"fmt"
	"strings"
)

// consulPair is an Entry of Consul (command/kv/impexp/kvimpexp.go), as a [Writer] writes it.
type consulPair struct {
	Key       string `json:"key"`
	Flags     int    `json:"flags"`
	Value     string `json:"value"` // in base64
	KeepSlash bool   `json:"keep_slash,omitempty"`
}

const consulExample = `{"key":"a","flags":0,"value":"Yg=="}`

// readConsul reads the output of 'consul kv export' and 'consulate kv backup', and the responses of
// Consul's API. Several arrays may follow each other.
func (p *pass) readConsul() error {
	isEmpty := true
	err := p.eachDocument(func(v jsonValue) error {
		isEmpty = false
		if !v.isArray() {
			return errorAt(p.lineAt(v.offset), "expected a JSON array, not %s", describeJSON(v))
		}
		for _, item := range v.children() {
			read := p.readConsulPair
			if item.isArray() {
				read = p.readConsulateItem
			}
			if err := read(item); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil && isEmpty {
		return errorAt(0, "it is empty; expected a JSON array")
	}
	return err
}

// readConsulPair reads an item of an array. 'consul kv import' accepts items without flags, but
// their values may not be base64, so the user has to specify the format for them.
func (p *pass) readConsulPair(v jsonValue) error {
	line := p.lineAt(v.offset)
	fields, err := p.readFields(v, consulExample,
		fieldKey, fieldValue, fieldKeepSlash, "flags", "createindex", "modifyindex", "lockindex")
	if err != nil {
		return err
	}
	if err := p.requireStrings(fields, fieldKey, fieldValue); err != nil {
		return err
	}
	switch {
	case fields[fieldKey].isNull():
		return errorAt(line, "the field key is missing; expected an object such as %s", consulExample)
	case fields["flags"].isAbsent() && !p.isExplicit:
		return errorAt(line, "expected the field flags, as in the first entry; "+
			"pass --format consul if the values are base64, or --format json if they are text")
	}
	e := Entry{
		Key:       fields[fieldKey].String(),
		Flagged:   fields["flags"].isNonZero(),
		KeepSlash: fields[fieldKeepSlash].String() == "true",
	}
	e.Value, err = decodeBase64(line, fmt.Sprintf("the value of key %.80q", e.Key), fields[fieldValue].String())
	if err != nil {
		return err
	}
	e.Folder = len(e.Value) == 0 && strings.HasSuffix(e.Key, "/")
	return p.emit(line, e)
}

// readConsulateItem reads an item of 'consulate kv backup': the key, the flags and the value as
// text (consulate/cli.py, kv_backup). Consul has null for every empty value, not only for folders.
func (p *pass) readConsulateItem(v jsonValue) error {
	line := p.lineAt(v.offset)
	var item []jsonValue
	for _, part := range v.children() {
		item = append(item, part)
	}
	if len(item) != 3 || !item[0].isString() || !item[2].isString() && !item[2].isNull() {
		return errorAt(line, `expected an object such as %s, or [key, flags, value] as from 'consulate kv backup'`,
			lineExample)
	}
	e := Entry{Key: item[0].String(), Flagged: item[1].isNonZero()}
	if item[2].isNull() {
		e.Folder = strings.HasSuffix(e.Key, "/")
	} else {
		e.Value = []byte(item[2].String())
	}
	return p.emit(line, e)
}
