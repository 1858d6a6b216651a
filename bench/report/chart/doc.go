// Package chart draws the results of benchmarks as SVG, and as pages that need nothing else.
//
// A drawing is a column of panels of the same width. Colours follow the reader's preference for light or dark; every
// mark has a title that says its values, and no fact is told by colour alone.
package chart
