package kv

import "bytes"

// MinRenewalBytes is the size of the smallest value that a renewal reuses. A smaller value costs
// little more to send and store than the reference to it.
const MinRenewalBytes = 1 << 10

// WithBase returns r as the successor of base, a record that replicas have stored. If r keeps the
// value of base, the result is a renewal. Otherwise its Base is nil.
func (r Record) WithBase(base Record) Record {
	r.Base = nil
	if r.keepsValueOf(&base) {
		r.Value = base.Value // later comparisons of the same slice take constant time
		r.Base = &Record{Key: base.Key, Version: base.Version, ContentType: base.ContentType, Value: base.Value}
	}
	return r
}

// IsRenewal reports whether r has the value and content type of r.Base. It compares them, so a
// modified copy of a renewal is never mistaken for one.
func (r Record) IsRenewal() bool { return r.Base != nil && r.keepsValueOf(r.Base) }

func (r Record) keepsValueOf(base *Record) bool {
	return len(r.Value) >= MinRenewalBytes && r.Key == base.Key && !base.Version.IsZero() &&
		r.ContentType == base.ContentType && bytes.Equal(r.Value, base.Value)
}
