// Package hyperloglog estimates the number of distinct elements, with the string format, hash function and
// estimator of Redis. A counter can therefore move between the two servers and continue to count. Keys and
// replies are left to package command.
//
//	updated, err := hyperloglog.Add(value, elements) // nil if no register has changed
//	...
//	sketch, err := hyperloglog.Decode(updated)
//	...
//	fmt.Println(sketch.Count())
//
// # Algorithm
//
// A sketch has 16,384 registers. The low 14 bits of an element's hash select a register. The element's rank is
// the position of the lowest set bit among the other 50 bits, counted from 1, or 51 if none is set. Each register
// keeps the highest rank that it has seen (Flajolet et al. 2007). The count follows from the histogram of the
// registers, by the improved estimator of Ertl 2017 (arXiv:1702.01284). Its standard error is 0.81%.
//
// # Format
//
// A value starts with a header of 16 bytes:
//
//	offset  size  content
//	0       4     "HYLL"
//	4       1     the encoding: 0 for dense, 1 for sparse
//	5       3     reserved
//	8       8     the cached count, little-endian; if the highest bit is set, the count is stale
//
// The dense encoding packs the registers into 6 bits each, starting at the lowest bit of the first byte. The
// sparse encoding is a list of runs, which must cover exactly all registers:
//
//	00nnnnnn            n+1 empty registers
//	01nnnnnn nnnnnnnn   n+1 empty registers, where n is big-endian
//	1rrrrrnn            n+1 registers of rank r+1
//
// A sketch starts sparse. It becomes dense permanently when a rank exceeds 32, when the value would exceed
// 3,000 bytes (the default of Redis), or when a dense sketch is merged into it.
//
// # Differences from Redis
//
// Like Redis, [Add] accesses only the affected registers of a dense value. Redis also edits a sparse value in place,
// whereas this package decodes and encodes all of its registers. The cost of a command is then bounded by its
// arguments plus a constant, whatever the value contains. This has two effects:
//
//   - Decode rejects every corrupt sparse value. Redis notices only the corruption that a command encounters.
//   - Encode writes the shortest list of runs. Redis may divide five or more equal registers differently, and
//     may switch to the dense encoding a few elements earlier. The registers and the counts are the same.
package hyperloglog
