package lockkey

import (
	"encoding/json/v2"
	"strings"

	"github.com/protocol7/snakes/node/internal/service/lockstate"
)

const (
	// ContentType is the content type of all locks.
	ContentType = lockstate.ContentType
	// TerraformSuffix is appended to the key of an OpenTofu or Terraform state to form the key of its lock.
	TerraformSuffix = ".lock"
)

// IsLock reports whether a key stores a lock or a semaphore, held or free, or the lock of an OpenTofu or
// Terraform state. key may be URL-encoded. Other values are usually rejected without being parsed.
func IsLock(key, contentType string, value []byte) bool {
	if contentType != ContentType {
		return false
	}
	return lockstate.IsEncoded(value) || strings.HasSuffix(key, TerraformSuffix) && hasID(value)
}

// hasID reports whether value is a JSON object with a non-empty string in the field ID, in upper case.
func hasID(value []byte) bool {
	var lock struct{ ID string }
	return json.Unmarshal(value, &lock) == nil && lock.ID != ""
}
