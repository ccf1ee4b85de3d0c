// Package pagetest keeps the pages of collections in memory, for tests.
package pagetest
