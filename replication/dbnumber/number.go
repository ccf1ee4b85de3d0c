package dbnumber

const (
	// None stands for a key without a number.
	None = -1
	// Max is the highest number.
	Max = 9999
)

// Of returns N if a key or a prefix starts with "N/" for an N from 0 to [Max] without leading zeros, and [None]
// otherwise.
func Of(key string) int {
	number := 0
	for i := 0; i < len(key) && number <= Max; i++ {
		switch c := key[i]; {
		case c == '/' && i > 0:
			return number
		case c < '0' || c > '9' || i > 0 && number == 0:
			return None
		default:
			number = 10*number + int(c-'0')
		}
	}
	return None
}
