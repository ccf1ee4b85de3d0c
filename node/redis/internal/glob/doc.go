// Package glob matches the patterns of KEYS, SCAN and CONFIG GET.
package glob
