package errkind

import (
	"net/http"
	"testing"
)

func TestEveryClassOfErrorHasAStatus(t *testing.T) {
	for class := Invalid; class < NumClasses; class++ {
		status := statuses[class]
		if status < http.StatusBadRequest || class.IsServerError() != (status >= http.StatusInternalServerError) {
			t.Errorf("class %d has status %d, and IsServerError is %t", class, status, class.IsServerError())
		}
	}
}
