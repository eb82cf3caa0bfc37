// Package hashring holds the fuzz targets of the package with the same name. The seed inputs
// in testdata are named for the cases that they cover.
package hashring
