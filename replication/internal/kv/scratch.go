package kv

import "io"

// Scratch is a temporary file. Closing it removes it.
type Scratch interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
}

// ScratchStore is a Store that has a disk. With other stores, temporary data stays in memory.
type ScratchStore interface {
	CreateScratch() (Scratch, error)
}
