package kv

// Answers is the former name of ValidateResult.
//
// Deprecated: Use ValidateResult.
func (s Span) Answers(result RangeResult) error { return s.ValidateResult(result) }

// Stretch is the former name of RangeResult. The API check compares it with earlier releases.
//
// Deprecated: Use RangeResult.
type Stretch = RangeResult

// Held is the former name of KeyVersion. The API check compares it with earlier releases.
//
// Deprecated: Use KeyVersion.
type Held = KeyVersion
