//go:build race

package recycle

const isChecked = true
