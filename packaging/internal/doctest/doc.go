// Package doctest contains the tests of the manual, of the examples, and of the automation files that picket ships.
package doctest
