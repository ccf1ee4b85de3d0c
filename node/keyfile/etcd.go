package keyfile

import (
	"cmp"
	"strconv"
)

// etcdPair is a KeyValue of etcd in JSON (api/mvccpb/kv.proto), as a [Writer] writes it.
type etcdPair struct {
	Key       []byte `json:"key"`
	Value     []byte `json:"value,omitempty"`
	KeepSlash bool   `json:"keep_slash,omitempty"`
}

const etcdExample = `{"kvs":[{"key":"YQ==","value":"Yg=="}]}`

// etcdPage is the part of a response that shows whether it is complete.
type etcdPage struct {
	moreLine int // the line of "more": true, or 0
	count    int // the number of keys in the requested range, or 0 if unknown
	pairs    int // the number of keys in the response
}

// readEtcd reads a sequence of responses, as written by one or more calls of etcdctl.
func (p *pass) readEtcd() error {
	var last etcdPage
	err := p.eachDocument(func(v jsonValue) error {
		page, err := p.readEtcdResponse(v)
		// The count of the next page is the number of keys that the previous page lacked.
		if last.moreLine > 0 && (page.count == 0 || page.count != last.count-last.pairs) {
			p.mayLackKeys = true
			p.notes.add(last.moreLine, true, `keys may be missing: the response has "more": true, `+
				"and the count of the next response does not match the rest")
		}
		last = page
		return err
	})
	if err == nil && last.moreLine > 0 {
		return errorAt(last.moreLine,
			`the dump is truncated ("more": true); export it again without --limit, or append the remaining pages`)
	}
	return err
}

func (p *pass) readEtcdResponse(v jsonValue) (page etcdPage, err error) {
	line := p.lineAt(v.offset)
	fields, err := p.readFields(v, etcdExample, "header", "kvs", "more", "count")
	if err != nil {
		return page, err
	}
	p.notes.release(true) // the fields of a response belong to no entry
	pairs := fields["kvs"]
	if pairs.isAbsent() && fields["header"].isAbsent() || !pairs.isNull() && !pairs.isArray() {
		return page, errorAt(line, "expected the output of 'etcdctl get -w json', such as %s", etcdExample)
	}
	for _, pair := range pairs.children() {
		if err := p.readEtcdPair(pair); err != nil {
			return page, err
		}
		page.pairs++
	}
	page.count, _ = strconv.Atoi(fields["count"].String()) // the count is optional
	if more := fields["more"]; more.String() == "true" {
		page.moreLine = p.lineAt(more.offset)
	} else if page.count > page.pairs {
		p.mayLackKeys = true
		p.notes.add(line, true, "keys may be missing: the response counts %d keys, but contains %d",
			page.count, page.pairs)
	}
	return page, nil
}

func (p *pass) readEtcdPair(v jsonValue) error {
	line := p.lineAt(v.offset)
	fields, err := p.readFields(v, `{"key":"YQ==","value":"Yg=="}`,
		fieldKey, fieldValue, fieldKeepSlash, "lease", "create_revision", "mod_revision", "version")
	if err != nil {
		return err
	}
	if fields[fieldKey].isNull() {
		return errorAt(line, "the field key is missing; expected a key in base64")
	}
	key, keyErr := decodeBase64(line, "the key", fields[fieldKey].String())
	e := Entry{
		Key:       string(key),
		Leased:    fields["lease"].isNonZero(),
		KeepSlash: fields[fieldKeepSlash].String() == "true",
	}
	if value := fields[fieldValue]; !value.isNull() {
		e.Value, err = decodeBase64(line, "the value", value.String())
	}
	if err := cmp.Or(p.requireStrings(fields, fieldKey, fieldValue), keyErr, err); err != nil {
		return err
	}
	return p.emit(line, e)
}
