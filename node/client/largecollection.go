package client

// LargeCollection is a Redis collection that has reached three quarters of the maximum value size.
type LargeCollection struct {
	// Key is empty if the token may not read key names.
	Key string `json:"key,omitempty"`
	// Size and Limit are in bytes.
	Size  int64 `json:"size"`
	Limit int64 `json:"limit"`
}
