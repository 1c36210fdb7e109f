// Package scenario holds the tests of the engine on the in-memory cluster. See testdata/README.md.
package scenario
