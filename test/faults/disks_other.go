//go:build !linux

package faults

// diskFaults need loop devices, which only Linux has.
var diskFaults []fault

func privateMounts() {}
