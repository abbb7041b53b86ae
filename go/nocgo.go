//go:build !cgo

package dtt

// Without cgo, the compiler's only error is this name.
var _ = dtt_needs_cgo__set_CGO_ENABLED_to_1_and_install_a_C_compiler
